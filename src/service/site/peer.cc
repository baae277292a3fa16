#include "service/site/peer.h"

namespace asterias::site {
namespace {

constexpr Duration kGreetPatience = seconds(2), kStreamPatience = seconds(10);
constexpr uint64_t kRunBytesMost = kReplyBytesMax / 8;

}  // namespace

void Peer::interrupt() {
    if (link_) link_->interrupt();
}

void Peer::close() {
    if (link_) link_->close();
}

port::Task<Result<Bytes>> Peer::send(Question question, Bytes body) {
    if (access_.closing()) co_return fail(Errc::Closed, "this node is stopping");
    if (!link_) co_return fail(Errc::Unavailable, "this node cannot call other sites");
    State own = state_of(*access_.catalogue());
    const Request request{.secret = own.secret,
                          .invitation = own.invitation,
                          .from = access_.identity().founding.cluster,
                          .epoch = own.role.epoch,
                          .question = question,
                          .body = std::move(body)};
    const bool is_urgent = question < Question::Entries || question == Question::Fitness;
    if (!is_urgent && own.role.phase != Phase::Following)
        co_return fail(Errc::Cancelled, "this site no longer follows");
    Link::Call call{std::move(own.peer), stream::encode(request),
                    is_urgent ? kGreetPatience : kStreamPatience, is_urgent};
    co_return co_await link_->call(std::move(call));
}

template <typename Reply>
port::Task<Result<Reply>> Peer::ask(Question question, Bytes body) {
    const auto reply = co_await send(question, std::move(body));
    if (!reply) co_return std::unexpected(reply.error());
    co_return stream::decode<Reply>(*reply);
}

port::Task<Result<Role>> Peer::look() { return ask<Role>(Question::Look, {}); }

port::Task<Result<Fitness>> Peer::fitness() { return ask<Fitness>(Question::Fitness, {}); }

port::Task<Result<Greeting>> Peer::greet(Greeting own) {
    return ask<Greeting>(Question::Greet, stream::encode(own));
}

port::Task<Result<Founding>> Peer::founding() { return ask<Founding>(Question::Found, {}); }

port::Task<Result<stream::Run>> Peer::entries(GroupId group, LogIndex after, size_t bytes) {
    const StreamCall call{.group = group, .index = after.value, .bytes = bytes};
    auto run = co_await ask<stream::Run>(Question::Entries, stream::encode(call));
    if (run && (run->group != group || run->after != after))
        co_return fail(Errc::Corrupt, "the primary has sent other entries than those asked for");
    co_return run;
}

port::Task<Result<stream::Slice>> Peer::slice(GroupId group, stream::KeyRange range,
                                              LogIndex at_least) {
    const StreamCall call{.group = group, .index = at_least.value, .range = std::move(range)};
    return ask<stream::Slice>(Question::Slice, stream::encode(call));
}

port::Task<Result<std::vector<stream::Moment>>> Peer::moments(uint64_t after) {
    const StreamCall call{.index = after};
    auto found = co_await ask<Moments>(Question::Moments, stream::encode(call));
    if (!found) co_return std::unexpected(found.error());
    co_return std::move(found->all);
}

void Peer::release(stream::Reader, const std::vector<stream::Position>& positions) {
    if (access_.closing() || std::exchange(is_releasing_, true)) return;
    access_.scope().spawn("site.release", send_release({.positions = positions}));
}

port::Task<> Peer::send_release(StreamCall call) {
    std::ignore = co_await send(Question::Release, stream::encode(call));
    is_releasing_ = false;
}

port::Task<Result<Bytes>> answer_from(stream::Source& source, Question question, Bytes body) {
    const StreamCall call = CO_TRY(stream::decode<StreamCall>(body));
    const LogIndex index(call.index);
    if (question == Question::Entries) {
        const auto run = co_await source.entries(
            call.group, index, std::clamp<uint64_t>(call.bytes, 1, kRunBytesMost));
        if (!run) co_return std::unexpected(run.error());
        co_return stream::encode(*run);
    }
    if (question == Question::Slice) {
        const auto slice = co_await source.slice(call.group, call.range, index);
        if (!slice) co_return std::unexpected(slice.error());
        co_return stream::encode(*slice);
    }
    if (question == Question::Moments) {
        auto all = co_await source.moments(call.index);
        if (!all) co_return std::unexpected(all.error());
        co_return stream::encode(Moments{std::move(*all)});
    }
    if (question != Question::Release)
        co_return fail(Errc::Unsupported, "it runs an earlier version, which lacks this call");
    source.release(stream::Reader::Standby, call.positions);
    co_return Bytes();
}

port::Task<Result<Founding>> ask_for_founding(Link& link, Token token) {
    const Request request{.invitation = token.invitation, .question = Question::Found};
    Link::Call call{std::move(token.primary), stream::encode(request), kStreamPatience};
    const auto reply = co_await link.call(std::move(call));
    if (!reply) co_return std::unexpected(reply.error());
    co_return stream::decode<Founding>(*reply);
}

}  // namespace asterias::site
