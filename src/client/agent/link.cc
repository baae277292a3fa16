#include "client/agent/link.h"

#include <cerrno>
#include <cstdlib>
#include <sys/socket.h>

#include "client/console/version.h"
#include "runtime/agent/sockets.h"
#include "wire/errors/kinds.h"

namespace asterias::app {
namespace {

Result<resp::Value> converse(const runtime::Fd& socket, std::string_view request) {
    // An agent that refuses a request closes early, and its reason can still be read.
    for (ssize_t sent = 0; !request.empty(); request.remove_prefix(sent))
        if (sent = ::send(socket.get(), request.data(), request.size(), MSG_NOSIGNAL); sent < 0)
            break;
    resp::ReplyParser parser;
    std::string received;
    for (size_t wanted = 0;;) {
        char piece[64 * 1024];
        const ssize_t count = ::recv(socket.get(), piece, sizeof piece, 0);
        if (count < 0 && errno == EINTR) continue;
        if (count < 0 && errno == EAGAIN)
            return fail(Errc::Timeout, "the agent has not answered in time");
        if (count <= 0) return fail(Errc::Closed, "the agent has closed the connection");
        received.append(piece, count);
        if (received.size() < wanted) continue;
        size_t used = 0;
        auto outcome = parser.next(Bytes::copy(received), used);
        if (auto* value = std::get_if<resp::Value>(&outcome)) return std::move(*value);
        const auto* more = std::get_if<resp::NeedMore>(&outcome);
        if (!more) return fail(Errc::Corrupt, "the answer is not that of an agent");
        wanted = more->wanted;
        received.erase(0, used);
    }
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
    const auto socket = runtime::connect_locally(access.directory(), kAgentSocket, timeout);
    if (!socket)
        return refuse(kUnreachable, "no agent answers at " + socket.error().context +
                                        "\nStart one with asterias agent, or name its directory "
                                        "with --data. An agent answers only its own user.");
    const auto reply = converse(*socket, request_text({words}));
    if (!reply) return refuse(kFailed, reply.error().context + ". The command may have run");
    const std::string text = reply->text.str();
    if (!reply->is_error()) return AgentAnswer{text, json::parse_or_null(text)};
    return refuse(errors::is(text, errors::Err)       ? kUsage
                  : errors::is(text, errors::Refused) ? kRefused
                                                      : kFailed,
                  text.substr(text.find(' ') + 1));
}

}  // namespace asterias::app
