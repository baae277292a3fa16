#include "edge/dashboard/health_metrics.h"

#include <algorithm>

namespace asterias::dashboard {
namespace {
constexpr size_t kMarks = 1200;  // one per second, to cover more than the last histogram bucket
}

HealthMetrics::Keyspace::Keyspace(Registry& registry, const std::string& labels)
    : leads(registry.gauge("asterias_keyspace_leader",
                           "1 while this node leads the keyspace, else 0.", labels)),
      leaderless(registry.gauge("asterias_keyspace_leaderless",
                                "1 while the replica on this node knows no leader, else 0.",
                                labels)),
      missing(registry.gauge(
          "asterias_keyspace_copies_missing",
          "Replicas that the keyspace should have, but that this node cannot reach.", labels)),
      damaged(registry.gauge("asterias_keyspace_damaged",
                             "1 if the replica on this node has found damaged data, else 0.",
                             labels)),
      lag_entries(registry.gauge(
          "asterias_keyspace_lag_entries",
          "Committed log entries that the slowest follower lacks, or 0 if this node is not the "
          "leader.",
          labels)),
      unsynced(registry.gauge("asterias_keyspace_unsynced_writes",
                              "Writes that this node has acknowledged, and that some owner (mode "
                              "ap) or a majority (mode async) lacks.",
                              labels)),
      async_lag(registry.gauge("asterias_keyspace_async_lag_percent",
                               "Age of the oldest write that only the primary has, as a share of "
                               "the keyspace's --lag-max. At 100, writes wait.",
                               labels)),
      elections(registry.counter("asterias_keyspace_leader_changes_total",
                                 "New leaders that this node has seen.", labels)),
      lag(registry.histogram(
          "asterias_keyspace_lag_seconds",
          "Age of the oldest committed entry that a follower lacks, sampled each second.",
          labels)) {}

void HealthMetrics::Keyspace::observe(const Copy& copy, const Report& report) {
    leads.set(copy.leader == report.node);
    leaderless.set(copy.leader == 0 && copy.mode != "ap");
    unsynced.set(static_cast<int64_t>(copy.unsynced_writes));
    async_lag.set(static_cast<int64_t>(copy.lag_percent));
    missing.set(static_cast<int64_t>(copy.wanted - std::min(copy.up, copy.wanted)));
    damaged.set(copy.damaged);
    lag_entries.set(static_cast<int64_t>(copy.lag_entries));
    if (copy.leader && std::exchange(led_term, copy.term) != copy.term) elections.add();
    if (copy.leader != report.node) return marks.clear();
    const uint64_t now = report.counts.clock_ms;
    if (marks.size() < kMarks) marks.push_back({copy.commit, now});
    while (!marks.empty() && marks.front().commit <= copy.commit - copy.lag_entries)
        marks.pop_front();
    lag.record_micros(marks.empty() ? 0 : 1000 * (now - marks.front().clock_ms));
}

void HealthMetrics::observe(const Report& report) {
    std::erase_if(keyspaces_, [&](const auto& entry) {
        const auto& [name, k] = entry;
        if (report.copies.contains(name)) return false;
        for (Gauge* gauge : {&k.leads, &k.leaderless, &k.missing, &k.damaged, &k.lag_entries,
                             &k.unsynced, &k.async_lag})
            gauge->set(0);
        return true;
    });
    for (const auto& [name, copy] : report.copies)
        keyspaces_.try_emplace(name, registry_, "keyspace=\"" + name + "\"")
            .first->second.observe(copy, report);
}

}  // namespace asterias::dashboard
