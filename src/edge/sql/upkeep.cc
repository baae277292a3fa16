#include "edge/sql/upkeep.h"

#include "facet/etcd/steps.h"

namespace asterias::edge_sql {
namespace {

constexpr Duration kCompactionTime = seconds(5);
const execute::StreamId kCompactionStream(UINT64_MAX - 5432);  // clients' stream IDs start at 1

}  // namespace

// Metrics cannot be unregistered, so the metrics of a dropped server are set to 0.
void Upkeep::run() {
    std::set<std::string> gone = std::exchange(shown_, {});
    const int64_t now_ms = parts_.gateway.shard.clock().wall().micros / 1000;
    for (const sql::Server& server : parts_.servers.all()) {
        show(server, server.backup_age_seconds(now_ms));
        shown_.insert(server.name);
        gone.erase(server.name);
    }
    for (const std::string& name : gone)
        show({name}, 0);
    if (!shown_.empty() && !parts_.is_paused()) compact();
}

void Upkeep::show(const sql::Server& server, uint64_t backup_age_seconds) {
    Registry& registry = parts_.gateway.registry;
    const std::string labels = "server=\"" + server.name + "\"";
    const sql::Copy* primary = server.find(sql::Role::Primary);
    uint64_t lag_seconds = 0;
    for (const sql::Copy& copy : server.copies)
        lag_seconds = std::max(lag_seconds, copy.lag_seconds.value_or(0));
    registry
        .gauge("asterias_sql_primary_node", "Node of the primary of a PostgreSQL server, or 0.",
               labels)
        .set(primary ? primary->node : 0);
    registry.gauge("asterias_sql_synchronous_copies", "Standbys that have every commit.", labels)
        .set(std::ranges::count(server.copies, sql::Role::Synchronous, &sql::Copy::role));
    registry
        .gauge("asterias_sql_missing_copies",
               "Replicas of a PostgreSQL server that are not the primary and do not follow it.",
               labels)
        .set(server.missing_copies());
    registry
        .gauge("asterias_sql_lag_seconds", "Largest lag of a standby that follows the primary.",
               labels)
        .set(lag_seconds);
    registry
        .gauge("asterias_sql_backup_age_seconds",
               "Time since the last base backup of a PostgreSQL server.", labels)
        .set(backup_age_seconds);
}

// Compacts the etcd history, because Patroni writes every few seconds and never compacts it.
void Upkeep::compact() {
    edge::Context& gateway = parts_.gateway;
    if (parts_.options.etcd_history == Duration() || gateway.now() < compact_at_) return;
    compact_at_ = gateway.now() + parts_.options.etcd_history;
    if (old_revision_ > 0)
        gateway.strategy.execute(
            {etcd::command_of(etcd::Step::Compact, etcd::Effect::Frees,
                              etcd::encode(etcd::CompactionRequest{old_revision_})),
             {},
             kCompactionTime,
             kCompactionStream},
            [](const execute::Outcome&) {});
    gateway.strategy.execute({etcd::command_of(etcd::Step::Revision, etcd::Effect::Reads),
                              {},
                              kCompactionTime,
                              kCompactionStream},
                             [self = anchor_.weak()](const execute::Outcome& outcome) {
                                 const auto stepped = etcd::stepped_in(outcome.reply);
                                 if (self.get() && stepped && *stepped)
                                     self.get()->old_revision_ = (*stepped)->revision;
                             });
}

}  // namespace asterias::edge_sql
