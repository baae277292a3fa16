#include "tool/restore/traces.h"

#include <set>

#include "facet/consumer/records.h"
#include "facet/mqtt/records.h"
#include "facet/queue/records.h"
#include "facet/zookeeper/tree.h"
#include "tool/restore/restore.h"

namespace asterias::app::loading {
namespace {

template <typename Table>
bool is_in_any(const kv::Item& item, std::initializer_list<Table> tables) {
    return std::ranges::count(tables, static_cast<Table>(item.key[0])) > 0;
}

bool is_trace_of_zookeeper(const kv::Item& item) {
    using enum zookeeper::Table;
    if (!is_in_any(item, {Node})) return is_in_any(item, {Change, Gaps, Session, Sweep});
    const auto node = members::decode<zookeeper::Node>(item.value);
    const auto has_key = [&](auto path) { return zookeeper::node_key(path) == item.key.view(); };
    return std::ranges::any_of(zookeeper::kFixedPaths, has_key) && node && node->size == 0 &&
           node->aversion == 0 && node->origin == 0;
}

bool is_trace_of_amqp(const kv::Item& item) {
    using enum queue::Kind;
    return is_in_any(item, {Holder, Session, Timer});
}

// Members, and the IDs of producers, are traces. Offsets and the settings of groups are data.
bool is_trace_of_kafka(const kv::Item& item) {
    using enum consumer::Table;
    if (is_in_any(item, {Transaction})) {
        const auto record = members::decode<consumer::TransactionRecord>(item.value);
        return record && record->partitions.empty();
    }
    return is_in_any(
        item, {Plan, Topics, Consumer, Subscription, SubscriptionUse, Holdings, ChangeNumber, Log,
               IdleGroup, IdleId, Sweep, Change, Share, Group, Instance, Member, Newcomer});
}

// Requires: it gets the items of a group in their order.
class TraceJudge {
public:
    explicit TraceJudge(kv::Facet facet) : facet_(facet) {}

    // Whatever is not known to be a trace counts as data.
    bool is_trace(const kv::Item& item) {
        constexpr char kEtcdLease = 'l';
        using enum kv::Facet;
        const std::initializer_list<kv::Facet> judged{Etcd, Queues, Consumers, Mqtt, ZooKeeper};
        if (std::ranges::count(judged, facet_) == 0) return false;
        if (item.space == kv::Space::Data) return true;  // the head, or a lease
        if (item.space != kv::Space::Elements || item.key.empty()) return false;
        if (facet_ == Etcd) return is_in_any(item, {kEtcdLease});
        if (facet_ == Queues) return is_trace_of_amqp(item);
        if (facet_ == Consumers) return is_trace_of_kafka(item);
        return facet_ == Mqtt ? is_trace_of_mqtt(item) : is_trace_of_zookeeper(item);
    }

private:
    // A subscription that outlasts its connection is a promise to keep messages.
    bool is_trace_of_mqtt(const kv::Item& item) {
        using enum mqtt::Table;
        const uint64_t id = from_big_endian(item.key.view().substr(1, sizeof(uint64_t)));
        if (is_in_any(item, {Subscription})) subscribers_.insert(id);
        if (!is_in_any(item, {Session}))
            return is_in_any(
                item, {Holder, Online, Client, Inbox, Subscription, Branch, Member, Slot, Meters});
        const auto session = members::decode<mqtt::Session>(item.value);
        return session && (session->expiry_s == 0 || !subscribers_.contains(id));
    }

    const kv::Facet facet_;
    std::set<uint64_t> subscribers_;
};

}  // namespace

Result<Holding> holding_of(BackupCluster& cluster, LiveKeyspace keyspace, const LiveGroup& group) {
    if (!TRY(cluster.has_keys(group))) return Holding::Nothing;
    const kv::Facet facet = kv::facet_of(keyspace.settings.name);
    if (facet == kv::Facet::None) return Holding::Data;
    TraceJudge judge(facet);
    bool has_data = false;
    keyspace.groups = {group};
    TRY(read_live(cluster, keyspace, [&](const kv::Item& item) {
        has_data = item.space != kv::Space::Requests && !judge.is_trace(item);
        return !has_data;
    }));
    return has_data ? Holding::Data : Holding::Traces;
}

}  // namespace asterias::app::loading
