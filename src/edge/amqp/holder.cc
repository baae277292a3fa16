#include "edge/amqp/holder.h"

#include "core/store/lease.h"
#include "edge/shared/gateway.h"

namespace asterias::edge_amqp {
namespace {

constexpr Duration kRenewalInterval = queue::kHolderTime / 6, kRenewAgain = milliseconds(100);

}  // namespace

Holder::Holder(edge::Gateway& owner)
    : gateway(owner), renewal_(owner.shard), expiry_(owner.shard) {}

Session& Holder::open(Session::Listener& listener, Bytes connection) {
    if (id_.empty()) begin();
    Bytes id = amqp::Writer().raw(id_.view()).u64(++last_session_).take();
    auto session =
        std::make_unique<Session>(*this, id, connection.empty() ? id : connection, listener);
    return *sessions_.emplace(std::move(id), std::move(session)).first->second;
}

void Holder::remove(const Bytes& id) {
    const auto found = sessions_.find(id);
    if (found == sessions_.end()) return;
    gateway.shard.post([session = std::move(found->second)] {});
    sessions_.erase(found);
}

void Holder::begin() {
    id_ = amqp::Writer().u64(gateway.shard.entropy().next()).take();
    last_error_.clear();
    if (feed::Channel* channel = gateway.about.feed)
        bells_.emplace(*channel,
                       feed::Selection{.filter = {feed::Filter::Kind::Prefix,
                                                  Bytes::copy(queue::bell_of_session(id_.view()))},
                                       .facet = kv::Facet::Queues},
                       static_cast<feed::Listener&>(*this));
    expiry_.start(queue::kHolderTime, [this] { lose(last_error_); });
    renew();
}

void Holder::renew() {
    courier.send_urgent(is_held_ ? kv::lease_command(kv::Facet::Queues, kv::LeaseStep::Renew, id_)
                                 : queue::command_of(queue::Call::Hold, {id_}),
                        [this, id = id_, sent = gateway.now()](const kv::Reply& reply) {
                            if (id == id_) on_renewed(reply, sent);
                        });
}

void Holder::on_renewed(const kv::Reply& reply, Instant sent) {
    if (reply.kind == kv::Reply::Kind::Nil) return lose("the lease of this node has ended");
    const bool has_failed = reply.kind == kv::Reply::Kind::Error;
    last_error_ = has_failed ? reply.text.str() : "";
    if (last_error_.starts_with("ERR")) return lose(last_error_);
    renewal_.start(has_failed ? kRenewAgain : kRenewalInterval,
                   [this] { has_sessions() ? renew() : release(); });
    if (has_failed) return;
    expiry_.start(std::max(Duration::zero(), sent + queue::kHolderTime - gateway.now()),
                  [this] { lose(last_error_); });
    if (std::exchange(is_held_, true)) return;
    for (const auto& [id, session] : sessions_)
        session->flush_later();
}

void Holder::release() {
    if (!id_.empty())
        courier.send_urgent(queue::command_of(queue::Call::Timer, {id_}), [](const kv::Reply&) {});
    id_ = {};
    is_held_ = false;
    renewal_.cancel();
    expiry_.cancel();
    bells_.reset();
}

void Holder::lose(const std::string& why) {
    const amqp::Fault fault{
        amqp::Code::ConnectionForced,
        why.empty() ? "this node has not reached the leader of the queues for 6 s; use another node"
                    : why};
    release();
    std::vector<Bytes> ids;
    ids.reserve(sessions_.size());
    for (const auto& [id, session] : sessions_)
        ids.push_back(id);
    for (const Bytes& id : ids)
        if (const auto found = sessions_.find(id); found != sessions_.end())
            found->second->end(&fault);
}

void Holder::on_event(KeyspaceId, const feed::Event& event) {
    if (!event.names_key()) return ring_all();
    if (event.database != kv::kBellDatabase) return;
    if (const auto found = sessions_.find(event.key.suffix(1)); found != sessions_.end())
        found->second->on_bell(event.value);
}

void Holder::ring_all() {
    for (const auto& [id, session] : sessions_)
        if (session->has_consumed()) session->on_bell(std::nullopt);
}

}  // namespace asterias::edge_amqp
