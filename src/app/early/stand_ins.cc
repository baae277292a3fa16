// Defines a stub for the function of each row in the cli_late.def files.
#include <algorithm>
#include <filesystem>

#include "client/console/version.h"
#include "client/operate.h"
#include "proto/cli/command.h"

namespace asterias::app {
namespace {

// tools/run_build.py leaves this file beside the program.
bool has_build_failed() {
    std::error_code error;
    const auto program = std::filesystem::read_symlink("/proc/self/exe", error);
    return std::filesystem::exists(program.parent_path() / "failed", error);
}

void stand_in(cli::Command& command) {
    command.run_unparsed = [&command](const cli::Words& words) {
        const Caller caller{command.name.c_str(), "", std::ranges::count(words, "--json") > 0};
        if (has_build_failed())
            return caller.fail(kFailed,
                               "this command is missing, because its build has failed. Run ./dev "
                               "build release asterias, which tries again and shows the error");
        return caller.fail(kFailed,
                           "this command is still being built, which takes a few minutes. Try "
                           "again later, or wait for it with ./dev build release asterias");
    };
}

}  // namespace

#define CLI_COMMAND(name, ...) \
    void declare_##name(cli::Command& command) { stand_in(command); }
#define CLI_ADDITION(name, function) \
    void function(cli::Command&) {}
#include "gathered/cli_late.def"

}  // namespace asterias::app
