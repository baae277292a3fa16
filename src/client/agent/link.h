// client/agent/link.h: how a command asks the agent of this machine. Threading: one thread.
#pragma once

#include <expected>
#include <string>
#include <vector>

#include "client/operate.h"
#include "proto/cli/command.h"
#include "wire/json/json.h"

namespace asterias::app {

inline constexpr const char* kAgentSocket = "agent.sock";

struct AgentAccess {
    std::string data;  // the agent's directory, or empty for the usual one
    bool json = false;

    std::string directory() const;
};

// Adds --data and --json.
void add_agent_options(cli::Command& command, AgentAccess& access);

// The first word of an error on the agent's socket.
std::string_view error_word(Errc code);

struct AgentAnswer {
    std::string text;  // a document of JSON
    json::Value value;
};
// `words` are a command and its arguments. Error: the exit code; it is said already.
std::expected<AgentAnswer, int> ask_agent(const AgentAccess& access, const Caller& caller,
                                          const std::vector<std::string>& words,
                                          Duration timeout = seconds(60));

}  // namespace asterias::app
