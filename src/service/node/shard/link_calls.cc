#include "service/node/shard/link_calls.h"

namespace asterias::node {

std::optional<rpc::Lane> LinkCalls::send(NodeId to, rpc::Lane lane, uint64_t request,
                                         const rpc::CallBody& body, const Bytes& appended) {
    rpc::Endpoint& endpoint = context_.endpoint;
    if (context_.closing) return std::nullopt;
    // A relay exists only while the direct way fails.
    if (endpoint.connected(to, rpc::Lane::Relay))
        lane = rpc::Lane::Relay;
    else if (lane == rpc::Lane::Bulk ? !endpoint.has_bulk_lane(to) : !endpoint.connected(to, lane))
        lane = rpc::Lane::Normal;
    rpc::LinkedFrame frame;
    wire::Writer& out = frame.body().bytes(body.name);
    if (appended.empty())
        out.bytes(body.payload);
    else
        out.varint(body.payload.size() + wire::Writer().varint(appended.size()).size() +
                   appended.size())
            .raw(body.payload.view())
            .bytes(appended);
    if (!endpoint.send(to, lane, rpc::FrameType::Call, std::span(&frame, 1), request))
        return std::nullopt;
    return lane;
}

port::Task<Result<Bytes>> LinkCalls::call(NodeId to, rpc::Lane lane, std::string_view name,
                                          Bytes payload, Duration within, Bytes appended) {
    const uint64_t request = next_request_++;
    const auto used = send(to, lane, request, {std::string(name), std::move(payload)}, appended);
    if (!used) co_return fail(Errc::Unavailable, "node " + to_string(to) + " is not connected");
    port::OneShot<Result<Bytes>> answer(context_.shard);
    pending_[request] = {to, *used, &answer};
    const auto timer = context_.shard.timers().after(within, [this, request, to] {
        finish(request, fail(Errc::Timeout, "node " + to_string(to) + " did not answer in time"));
    });
    auto result = co_await answer;
    context_.shard.timers().cancel(timer);
    co_return result;
}

void LinkCalls::tell(NodeId to, rpc::Lane lane, std::string_view name, Bytes payload) {
    send(to, lane, 0, {std::string(name), std::move(payload)}, {});
}

void LinkCalls::finish(uint64_t request, Result<Bytes> answer) {
    if (const auto taken = pending_.extract(request)) taken.mapped().answer->set(std::move(answer));
}

void LinkCalls::receive(const rpc::Peer& from, const rpc::Frame& frame) {
    const auto found = pending_.find(frame.header.request);
    if (found != pending_.end() && found->second.to == from.node)
        finish(frame.header.request, rpc::read_reply(frame.body));
}

void LinkCalls::on_link_down(const rpc::Peer& peer) {
    for (auto next = pending_.begin(); next != pending_.end();) {
        const auto [request, call] = *next++;
        if (call.to == peer.node && call.lane == peer.lane)
            finish(request, fail(Errc::Timeout,
                                 "the connection to node " + to_string(peer.node) + " was lost"));
    }
}

void LinkCalls::close() {
    while (!pending_.empty())
        finish(pending_.begin()->first, fail(Errc::Closed, "the node is stopping"));
}

}  // namespace asterias::node
