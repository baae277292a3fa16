// app/server/children/own_command.h: a command of this program as a child process of the node.
// Threading: one thread.
#pragma once

#include "app/config/settings.h"
#include "runtime/epoll/system.h"

namespace asterias::app {

class Gateways;

inline constexpr const char* kThisProgram = "/proc/self/exe";
inline constexpr Duration kChildLook = milliseconds(50);

// The output is kept in memory. The destructor kills the command.
class OwnCommand {
public:
    // Each of `variables` is NAME=VALUE, and replaces that variable of the node.
    OwnCommand(std::vector<std::string> words, std::vector<std::string> variables);
    OwnCommand(const OwnCommand&) = delete;
    ~OwnCommand();

    bool has_ended(bool waits = false);
    bool has_succeeded() const { return status_ == 0; }
    std::string output() const;

private:
    runtime::Fd output_;
    pid_t pid_ = 0;
    int error_ = 0, status_ = -1;
};

// Adds the options with which a command logs in to this node.
void add_own_login(std::vector<std::string>& words, const char* user,
                   const config::Settings& settings, const Gateways& gateways);

}  // namespace asterias::app
