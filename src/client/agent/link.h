// client/agent/link.h: sends requests to the agent on this machine. Threading: one thread.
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
    std::string data;  // the agent's directory, or empty for the default
    bool json = false;

    std::string directory() const;
};

// Adds --data and --json.
void add_agent_options(cli::Command& command, AgentAccess& access);

// Returns the word that begins an error reply with this code on the agent's socket.
std::string_view error_word(Errc code);

struct AgentAnswer {
    std::string text;  // a JSON document
    json::Value value;
};
// Sends the command `words`. On failure, prints the reason and returns the exit code.
std::expected<AgentAnswer, int> ask_agent(const AgentAccess& access, const Caller& caller,
                                          const std::vector<std::string>& words,
                                          Duration timeout = seconds(60));

}  // namespace asterias::app
