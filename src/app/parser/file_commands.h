// app/parser/file_commands.h: the command line of asterias file and asterias mapreduce.
#pragma once

#include <functional>
#include <optional>

#include "app/cli/file/commands.h"
#include "tool/mapreduce/job.h"

namespace CLI {
class App;
}

namespace asterias::app {

class FileCommands {
public:
    // `app` keeps pointers into this.
    void declare(CLI::App& app);
    // Once parsed: the exit code, if it was one of these.
    std::optional<int> run() const { return chosen_ ? std::optional(chosen_()) : std::nullopt; }
    const mapreduce::Job& job() const { return job_; }

private:
    CLI::App& add_operation(CLI::App& parent, const std::string& name, const char* what,
                            const char* footer);
    void add_path(CLI::App& op, const char* name, const char* help, bool is_required = true);
    void declare_transfers(CLI::App& file);
    void declare_changes(CLI::App& file);
    void declare_mapreduce(CLI::App& app);

    std::function<int()> chosen_;
    FileOptions file_;
    mapreduce::Job job_;
};

}  // namespace asterias::app
