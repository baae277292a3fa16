#include "client/files/link.h"

#include <algorithm>
#include <chrono>
#include <thread>

#include "client/console/version.h"

namespace asterias::app {
namespace {

constexpr std::chrono::seconds kLinkPatience{30};
constexpr std::chrono::milliseconds kLinkPauseLeast{20}, kLinkPauseMost{500};
constexpr Duration kLinkAnswerTime = seconds(45);  // a node ends its own tries before

Error error_in_reply(const resp::Value& reply) {
    const std::string text = reply.text.str();
    const std::string word = text.substr(0, text.find(' '));
    const std::string sentence = text.substr(std::min(text.size(), word.size() + 1));
    if (word == "NOTFOUND") return {Errc::NotFound, sentence};
    if (word == "EXISTS") return {Errc::AlreadyExists, sentence};
    if (word == "UNKNOWN") return {Errc::Timeout, text};
    if (word == "CORRUPT") return {Errc::Corrupt, sentence};
    if (word == "CONFLICT") return {Errc::Conflict, sentence};
    if (word == "ERR" && !text.contains("upgrade finalize"))
        return {Errc::InvalidArgument, sentence};
    return {exit_code_of(reply) == kFailed ? Errc::Unavailable : Errc::Conflict, text};
}

}  // namespace

Result<std::vector<resp::Value>> RetryingLink::attempt(
    const std::vector<RespClient::Command>& commands) {
    if (!client_) {
        auto entered = doors_.enter(true);
        if (!entered && entered.error() == kRefused)
            return fail(Errc::Conflict, doors_.present().describe() + " refuses the login");
        if (!entered) return fail(Errc::Unavailable, "no node can be reached");
        client_ = std::move(*entered);
        client_->set_timeout(kLinkAnswerTime);
    }
    auto replies = client_->call_all(commands);
    if (!replies) return fail(Errc::Timeout, replies.error().context);
    const auto refused = std::ranges::find_if(*replies, &resp::Value::is_error);
    if (refused != replies->end()) return std::unexpected(error_in_reply(*refused));
    return replies;
}

Result<std::vector<resp::Value>> RetryingLink::ask_all(
    const std::vector<RespClient::Command>& commands) {
    was_repeated_ = false;
    std::optional<std::chrono::steady_clock::time_point> until;
    for (auto pause = kLinkPauseLeast;; pause = std::min(pause * 2, kLinkPauseMost)) {
        auto replies = attempt(commands);
        const Errc why = replies ? Errc() : replies.error().code;
        if (replies || (why != Errc::Unavailable && why != Errc::Timeout)) return replies;
        was_repeated_ |= why == Errc::Timeout;
        client_.reset();
        doors_.pass_on();
        const auto now = std::chrono::steady_clock::now();
        if (!until) until = now + kLinkPatience;
        if (now > *until) return fail(was_repeated_ ? Errc::Timeout : why, replies.error().context);
        std::this_thread::sleep_for(pause);
    }
}

Result<resp::Value> RetryingLink::ask(RespClient::Command command) {
    std::vector<RespClient::Command> commands;
    commands.push_back(std::move(command));
    return std::move(TRY(ask_all(commands)).front());
}

}  // namespace asterias::app
