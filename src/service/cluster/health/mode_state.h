// service/cluster/health/mode_state.h: what `keyspace describe` shows of the copies of a ring, and
// of the lag in the mode async. Threading: shard 0; the references outlive the tasks.
#pragma once

#include "service/cluster/balancer/surveyor.h"
#include "wire/admin/keyspaces.h"

namespace asterias::node {

// The call `modes`.
port::Task<Result<Bytes>> answer_modes(ClusterAccess& access, const Surveyor& surveyor,
                                       Bytes payload);
// Nothing unless the mode is ap or async.
port::Task<std::optional<admin::ModeState>> read_mode_state(ClusterAccess& access,
                                                            const catalogue::Catalogue& known,
                                                            KeyspaceId owner);
// The count has all databases. Nothing unless the mode is ap, and enough copies answer.
port::Task<std::optional<uint64_t>> count_ring_keys(ClusterAccess& access, KeyspaceId owner);

}  // namespace asterias::node
