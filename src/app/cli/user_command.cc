// asterias user hash: a password in, the line for the file out. It never stands on a command line,
// where ps would show it, and is not echoed.
#include <cstdio>
#include <poll.h>
#include <unistd.h>

#include "app/cli/commands.h"
#include "client/console/json_output.h"
#include "client/console/secret.h"
#include "client/operate.h"
#include "runtime/epoll/password.h"
#include "wire/json/json.h"

namespace asterias::app {

int run_user_hash(const UserOptions& options) {
    const Caller caller{"user hash", "--name", options.json};
    const auto password = read_secret(STDIN_FILENO, "Password of " + options.user);
    if (!password) return caller.fail(kUsage, "no password was entered");
    // Whoever holds the pipe open and sends nothing is not waited for.
    pollfd in{STDIN_FILENO, POLLIN, 0};
    if (char more = 0;
        !::isatty(STDIN_FILENO) && ::poll(&in, 1, 0) == 1 && ::read(STDIN_FILENO, &more, 1) > 0)
        return caller.fail(kUsage, "more than one line was entered, but a password is one line");
    const auto hash = runtime::hash_password(*password);
    if (!hash) return caller.fail(kUsage, hash.error().context);
    const std::string text = runtime::describe(*hash);
    if (options.json)
        print_json(json::Object().add("user", options.user).add("hash", text));
    else
        std::printf("%s = \"%s\"\n", json::quoted(options.user).c_str(), text.c_str());
    return kDone;
}

}  // namespace asterias::app
