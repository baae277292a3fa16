#include "core/backup/idle.h"

#include <algorithm>

#include "core/stream/rows.h"

namespace asterias::backup {
namespace {

// Each change of data in these three facets writes an element. So do the heartbeats of a node that
// runs jobs, and those of Patroni.
bool is_heartbeat(kv::Facet facet, const kv::Write& write) {
    const std::string_view key = write.key.view();
    if (facet != kv::Facet::Names && facet != kv::Facet::Jobs && facet != kv::Facet::Etcd)
        return false;
    if (!write.until.empty()) return false;
    if (!key.starts_with(static_cast<char>(kv::Space::Elements))) return true;
    const std::string_view own = key.substr(std::min<size_t>(kv::kElementPrefixBytes, key.size()));
    return (facet == kv::Facet::Jobs && own.starts_with('h')) ||
           (facet == kv::Facet::Etcd && own.contains("/asterias-sql/"));
}

}  // namespace

bool changes_data(const catalogue::Catalogue& catalogue, const stream::Run& run) {
    if (run.effects.empty() || run.group == kSystemGroup) return false;
    const catalogue::Keyspace* keyspace = catalogue.of(run.group);
    const kv::Facet facet = keyspace ? keyspace->facet() : kv::Facet::None;
    if (facet == kv::Facet::Locks || facet == kv::Facet::Limits) return false;
    if (facet == kv::Facet::None) return true;
    const Bytes leases = kv::database_prefix(keyspace->id, kv::kLeaseDatabase);
    const auto is_idle = [&](const kv::Write& write) {
        return write.key.view().starts_with(leases.view()) || is_heartbeat(facet, write);
    };
    return std::ranges::any_of(run.effects, [&](const stream::Effects& entry) {
        const auto writes = stream::writes_of(run.group, entry.payload);
        return !writes || !std::ranges::all_of(*writes, is_idle);
    });
}

}  // namespace asterias::backup
