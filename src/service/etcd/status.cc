#include "service/cluster/health/etcd.h"

#include <algorithm>

#include "core/store/facet.h"
#include "facet/etcd/status.h"
#include "service/cluster/calls.h"
#include "service/cluster/home_shard.h"

namespace asterias::node {
namespace {

constexpr Duration kEtcdAnswerTime = seconds(1);
// A history is reported if it is larger than the present keys, and has reached one of these.
constexpr uint64_t kLongHistoryBytes = uint64_t{1} << 30, kLongHistoryRevisions = 1'000'000;
constexpr uint64_t kQuotaNearPercent = 80;

const catalogue::Keyspace* keyspace_of_etcd(const catalogue::Catalogue& known) {
    return known.find(kv::row_of(kv::Facet::Etcd).keyspace);
}

std::string in_mebibytes(uint64_t bytes) { return std::to_string(bytes >> 20) + " MiB"; }

}  // namespace

port::Task<Result<admin::EtcdStatus>> etcd_status(ClusterAccess& access) {
    const CataloguePtr known = access.catalogue();
    const catalogue::Keyspace* own = keyspace_of_etcd(*known);
    if (!own) co_return admin::EtcdStatus();
    kv::Command command = etcd::status_command();
    const auto outcome = co_await access.ask(own->group(), std::move(command));
    if (!outcome) co_return fail(Errc::Closed, "this node is stopping");
    auto status = etcd::status_in(outcome->reply);
    if (!status) co_return status;
    status->bytes_max = own->settings.bytes_max;
    const auto members = co_await access.reachable();
    const auto answers = co_await access.call_all(members, kEtcd, {}, kEtcdAnswerTime);
    for (size_t i = 0; i < members.size(); ++i) {
        if (!answers[i]) continue;
        wire::Reader in(*answers[i]);
        status->nodes.push_back({members[i].node.value, in.varint(), in.varint()});
        status->counted_bytes = std::max(status->counted_bytes, in.varint());
    }
    std::ranges::sort(status->nodes, {}, &admin::EtcdStatus::Node::node);
    co_return status;
}

port::Task<Result<Bytes>> answer_etcd(ClusterAccess& access, Registry& registry) {
    std::vector<GroupId> groups;
    if (const auto* own = keyspace_of_etcd(*access.catalogue())) groups.push_back(own->group());
    uint64_t counted = 0;
    co_await visit_replicas(access.first(), std::move(groups), [&counted](replica::Replica& held) {
        counted = held.status().bytes.value_or(0);
    });
    wire::Writer out;
    out.varint(static_cast<uint64_t>(etcd::connections_gauge(registry).value()));
    out.varint(static_cast<uint64_t>(etcd::watches_gauge(registry).value()));
    co_return out.varint(counted).take();
}

std::vector<admin::Finding> judge_etcd(const admin::EtcdStatus& status) {
    std::vector<admin::Finding> found;
    const std::string compact = "Run etcdctl compaction " + std::to_string(status.revision);
    const uint64_t kept = status.revision - status.compacted;
    const bool is_mostly_history =
        !status.is_sweeping && status.history_bytes > status.present_bytes;
    if (is_mostly_history &&
        (status.history_bytes >= kLongHistoryBytes || kept >= kLongHistoryRevisions))
        found.emplace_back(
            admin::FindingCode::EtcdHistoryLong,
            "etcd's store keeps " + std::to_string(kept) + " revisions with " +
                in_mebibytes(status.history_bytes) + " of old values, in addition to " +
                in_mebibytes(status.present_bytes) + " of current values" +
                (status.compacted ? "" : ". It was never compacted"),
            compact + ", and repeat that regularly. The history grows until a client compacts it.");
    const uint64_t percent = status.bytes_max ? status.counted_bytes * 100 / status.bytes_max : 0;
    if (percent >= kQuotaNearPercent)
        found.emplace_back(
            admin::FindingCode::EtcdNearlyFull,
            "etcd's store has reached " + std::to_string(percent) +
                " % of its maximum size, at which puts are refused",
            (is_mostly_history ? compact : "Delete keys and run etcdctl compaction") +
                ", or run asterias keyspace set @etcd with a larger --bytes-max.");
    return found;
}

port::Task<std::vector<admin::Finding>> find_etcd_troubles(ClusterAccess& access) {
    std::vector<admin::Finding> found;
    const CataloguePtr known = access.catalogue();
    const catalogue::Keyspace* own = keyspace_of_etcd(*known);
    if (!own || !access.first().router().known_leader_of(own->group())) co_return found;
    if (const auto status = co_await etcd_status(access)) found = judge_etcd(*status);
    for (admin::Finding& finding : found) {
        finding.node = access.self();
        finding.group = own->group();
        finding.keyspace = own->name;
    }
    co_return found;
}

}  // namespace asterias::node
