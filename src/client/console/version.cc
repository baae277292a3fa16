#include "client/console/version.h"

namespace asterias::app {

std::string version() { return ASTERIAS_VERSION; }

std::span<const ExitCode> exit_codes() {
    static constexpr ExitCode kAll[] = {
        {kDone, "success"},
        {kFailed, "failed; the same command may succeed later"},
        {kUsage, "usage error: a mistake on the command line, or in a file that it names"},
        {kUnreachable, "no node was reached"},
        {kCheckFailed,
         "the command ran, but found a problem, could not check everything, or did not find the "
         "key"},
        {kRefused,
         "refused; trying again does not help (serve: find the cause before you start the node "
         "again)"},
    };
    return kAll;
}

}  // namespace asterias::app
