#include "service/etcd/status.h"

#include <algorithm>

#include "service/cluster/access.h"

namespace asterias::node {
namespace {

constexpr std::string_view kEtcdCall = "etcd";
constexpr Duration kEtcdAnswerTime = seconds(1);
// A history is reported if it is larger than the current keys, and has reached one of these sizes.
constexpr uint64_t kLongHistoryBytes = uint64_t{1} << 30, kLongHistoryRevisions = 1'000'000;
constexpr uint64_t kQuotaNearPercent = 80;

std::string in_mebibytes(uint64_t bytes) { return std::to_string(bytes >> 20) + " MiB"; }

// Returns this node's etcd connections and watches, and the size of its replica.
port::Task<Result<Bytes>> answer_etcd(ClusterAccess& access, Registry& registry) {
    uint64_t counted = 0;
    if (const GroupId group = access.group_of(kv::Facet::Etcd))
        counted = co_await access.bytes_of(group);
    wire::Writer out;
    out.varint(static_cast<uint64_t>(etcd::connections_gauge(registry).value()));
    out.varint(static_cast<uint64_t>(etcd::watches_gauge(registry).value()));
    co_return out.varint(counted).take();
}

port::Task<Result<Findings>> find_etcd_problems(ClusterAccess& access) {
    const admin::EtcdStatus status = CO_TRY(co_await etcd_status(access));
    co_return Findings{judge_etcd(status)};
}

}  // namespace

port::Task<Result<admin::EtcdStatus>> etcd_status(ClusterAccess& access) {
    const CataloguePtr known = access.catalogue();
    const catalogue::Keyspace* own = known->find(kv::row_of(kv::Facet::Etcd).keyspace);
    if (!own) co_return admin::EtcdStatus();
    const kv::Reply reply = CO_TRY(co_await access.ask_facet(etcd::status_command()));
    admin::EtcdStatus status = CO_TRY(etcd::status_in(reply));
    status.bytes_max = own->settings.bytes_max;
    const auto answers = co_await access.call_reachable(kEtcdCall, {}, kEtcdAnswerTime);
    for (const auto& [node, answer] : answers) {
        wire::Reader in(answer);
        status.nodes.push_back({node.value, in.varint(), in.varint()});
        status.counted_bytes = std::max(status.counted_bytes, in.varint());
    }
    co_return status;
}

std::vector<Finding> judge_etcd(const admin::EtcdStatus& status) {
    std::vector<Finding> found;
    const std::string compact = "Run etcdctl compaction " + std::to_string(status.revision);
    const uint64_t kept = status.revision - status.compacted;
    const bool is_mostly_history =
        !status.is_sweeping && status.history_bytes > status.present_bytes;
    if (is_mostly_history &&
        (status.history_bytes >= kLongHistoryBytes || kept >= kLongHistoryRevisions))
        found.emplace_back(
            FindingCode::EtcdHistoryLong,
            "etcd's store keeps " + std::to_string(kept) + " revisions with " +
                in_mebibytes(status.history_bytes) + " of old values, in addition to " +
                in_mebibytes(status.present_bytes) + " of current values" +
                (status.compacted ? "" : ". It was never compacted"),
            compact + ", and repeat that regularly. The history grows until a client compacts it.");
    const uint64_t percent = status.bytes_max ? status.counted_bytes * 100 / status.bytes_max : 0;
    if (percent >= kQuotaNearPercent)
        found.emplace_back(
            FindingCode::EtcdNearlyFull,
            "etcd's store has reached " + std::to_string(percent) +
                " % of its maximum size, at which puts are refused",
            (is_mostly_history ? compact : "Delete keys and run etcdctl compaction") +
                ", or run asterias keyspace set @etcd with a larger --bytes-max.");
    return found;
}

Feature etcd_feature() {
    return {.facet = kv::Facet::Etcd,
            .find = find_etcd_problems,
            .has_public_findings = true,
            .find_spreads = all_in_groups,
            .call = kEtcdCall,
            .answer = answer_etcd};
}

}  // namespace asterias::node
