#include "client/agent/link.h"

#include <cstdlib>

#include "client/console/version.h"
#include "runtime/agent/sockets.h"
#include "wire/errors/kinds.h"

namespace asterias::app {
namespace {

Result<resp::Value> converse(Socket socket, std::string_view request) {
    // Ignores a failed write: an agent that refuses a request closes early, but sends its reason.
    std::ignore = socket.write(request);
    auto reply = RespClient(std::move(socket)).answer();
    if (reply) return reply;
    const Errc code = reply.error().code;
    if (code == Errc::Timeout) return fail(code, "the agent has not answered in time");
    if (code == Errc::Corrupt) return fail(code, "the answer is not that of an agent");
    return fail(Errc::Closed, "the agent has closed the connection");
}

}  // namespace

std::string AgentAccess::directory() const {
    if (!data.empty()) return data;
    const char* home = std::getenv("HOME");
    return home && *home ? std::string(home) + "/.local/state/asterias/agent"
                         : "/var/lib/asterias-agent";
}

std::string_view error_word(Errc code) {
    if (code == Errc::InvalidArgument) return "ERR";
    return code == Errc::Limit || code == Errc::Conflict ? "REFUSED" : "FAILED";
}

std::expected<AgentAnswer, int> ask_agent(const AgentAccess& access, const Caller& caller,
                                          const std::vector<std::string>& words, Duration timeout) {
    const auto refuse = [&](int code, const std::string& why) {
        return std::unexpected(caller.fail(code, why));
    };
    auto socket = runtime::connect_locally(access.directory(), kAgentSocket, timeout);
    if (!socket)
        return refuse(kUnreachable, "no agent answers at " + socket.error().context +
                                        "\nStart one with asterias agent, or name its directory "
                                        "with --data. An agent answers only its own user.");
    const auto reply = converse(Socket(std::move(*socket)), request_text({words}));
    if (!reply) return refuse(kFailed, reply.error().context + ". The command may have run");
    const std::string text = reply->text.str();
    if (!reply->is_error()) return AgentAnswer{text, json::parse_or_null(text)};
    return refuse(errors::is(text, errors::Err)       ? kUsage
                  : errors::is(text, errors::Refused) ? kRefused
                                                      : kFailed,
                  text.substr(text.find(' ') + 1));
}

void add_agent_options(cli::Command& command, AgentAccess& access) {
    command.option("--data", access.data,
                   "Directory of the agent; by default, ~/.local/state/asterias/agent");
    command.json(access.json);
}

}  // namespace asterias::app
