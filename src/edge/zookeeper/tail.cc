#include "edge/zookeeper/tail.h"

#include "edge/shared/gateway.h"

namespace asterias::edge_zookeeper {
namespace {

constexpr Duration kNotificationWait = milliseconds(20), kReadAgain = milliseconds(100);

}  // namespace

Tail::Tail(edge::Gateway& gateway, Backend& backend)
    : gateway_(gateway), backend_(backend), timer_(gateway.shard) {}

uint64_t Tail::join(Follower& follower, const zk::Attached& attached) {
    if (passed_ < attached.began) drop_all();
    if (followers_.empty()) {
        passed_ = attached.logged;
        const feed::Filter filter{feed::Filter::Kind::Prefix,
                                  Bytes::literal(zk::kChangesNotification)};
        subscription_.emplace(*gateway_.about.feed,
                              feed::Selection{.filter = filter, .facet = kv::Facet::ZooKeeper},
                              static_cast<feed::Listener&>(*this));
        timer_.start(kReadAgain, [this] { read(); });
    }
    followers_[++last_id_] = &follower;
    return last_id_;
}

void Tail::leave(uint64_t id) {
    followers_.erase(id);
    if (!followers_.empty()) return;
    subscription_.reset();
    awaited_.clear();
}

void Tail::drop_all() {
    for (const auto& [id, follower] : std::exchange(followers_, {}))
        follower->on_gap();
    awaited_.clear();
}

bool Tail::await(int64_t record, uint64_t id) {
    if (record <= passed_) return true;
    awaited_.emplace(record, id);
    if (!timer_.running()) timer_.start(kNotificationWait, [this] { read(); });
    return false;
}

void Tail::on_event(KeyspaceId, const feed::Event& event) {
    if (!event.value || !take_record(*event.value)) read();
}

void Tail::read() {
    is_read_due_ = is_reading_;
    if (is_reading_ || followers_.empty()) return;
    // A read would create a dropped keyspace again.
    if (!gateway_.about.feed->leader_of(kv::Facet::ZooKeeper)) return drop_all();
    is_reading_ = true;
    backend_.run(zk::command_of(zk::Call::Changes, zk::ChangesRequest{passed_}),
                 std::bind_front(&Tail::take_changes, this, passed_));
}

void Tail::take_changes(int64_t after, const kv::Reply& reply) {
    is_reading_ = false;
    const auto changes = kv::answer_in<zk::Changes>(reply);
    if (changes) {
        if (changes->is_lost && after == passed_) return drop_all();
        for (const Bytes& record : changes->records)
            take_record(record);
        if (is_read_due_ || passed_ < changes->logged) return read();
    }
    if (!changes || !awaited_.empty() || (subscription_ && !subscription_->is_open()))
        timer_.start(kReadAgain, [this] { read(); });
}

// Returns false if an earlier record is missing.
bool Tail::take_record(const Bytes& encoded) {
    const auto record = members::decode<zk::ChangeRecord>(encoded.compact());
    if (!record || record->number > passed_ + 1) return false;
    if (record->number <= passed_) return true;
    for (const zk::Event& event : record->events)
        spread(event);
    ++passed_;
    while (!awaited_.empty() && awaited_.begin()->first <= passed_) {
        const auto found = followers_.find(awaited_.extract(awaited_.begin()).value().second);
        if (found != followers_.end()) found->second->on_reached();
    }
    return true;
}

void Tail::spread(const zk::Event& event) {
    std::set<uint64_t> ids;
    const auto collect = [&ids](const Index& all, std::string_view path) {
        for (auto at = all.lower_bound({path, 0}); at != all.end() && at->first == path; ++at)
            ids.insert(at->second);
    };
    std::string_view path = event.path.view();
    collect(index(Reach::Path), path);
    for (; !index(Reach::Subtree).empty() && path.starts_with('/'); path = zk::parent_of(path)) {
        collect(index(Reach::Subtree), path);
        if (path == "/") break;
    }
    for (const uint64_t id : ids)
        if (const auto found = followers_.find(id); found != followers_.end())
            found->second->on_change(event);
}

}  // namespace asterias::edge_zookeeper
