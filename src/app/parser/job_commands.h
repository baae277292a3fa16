// app/parser/job_commands.h: the command line of asterias run, ps, logs, kill and cron.
#pragma once

#include <optional>

#include "tool/job/commands.h"

namespace CLI {
class App;
}

namespace asterias::app {

class JobCommands {
public:
    // `app` keeps pointers into this.
    void declare(CLI::App& app);
    // Once parsed: the exit code, if it was one of these.
    std::optional<int> run() const {
        return options_.op.empty() ? std::nullopt : std::optional(run_job_command(options_));
    }

private:
    CLI::App& add(CLI::App& parent, const std::string& op, const char* what,
                  const std::string& footer);
    void declare_program(CLI::App& op);
    void declare_run(CLI::App& app);

    JobOptions options_;
};

}  // namespace asterias::app
