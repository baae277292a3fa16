// service/cluster/keyspaces/mover.h: carries on the keyspaces that are being created or dropped.
// Every node has one, and that of the leader of the system group works. Threading: shard 0.
#pragma once

#include "core/catalogue/boundary.h"
#include "service/cluster/access.h"
#include "service/cluster/keyspaces/slice.h"

namespace asterias::node {

class KeyspaceMover {
public:
    KeyspaceMover(ClusterAccess& access, Log log) : access_(access), log_(log) {}

    // Until the node closes.
    port::Task<> run();
    // The Call `slice`, from the mover of another node.
    port::Task<Result<Bytes>> answer_slice(Bytes payload);

private:
    port::Task<std::optional<LogIndex>> tell(GroupId group, catalogue::Order order);
    port::Task<std::optional<Slice>> read_slice(SliceOf what);
    port::Task<std::optional<uint64_t>> count_keys(GroupId group, std::string name, LogIndex index);
    port::Task<bool> copy_results_ahead(catalogue::Keyspace keyspace, uint64_t generation);
    port::Task<bool> copy_all(catalogue::Keyspace keyspace, uint64_t generation, LogIndex index);
    port::Task<bool> copy_slices(catalogue::Keyspace keyspace, uint64_t generation, SliceOf what);
    port::Task<bool> clear_all(catalogue::Keyspace keyspace, uint64_t generation, LogIndex index);
    port::Task<std::optional<catalogue::Catalogue>> step(catalogue::Catalogue now,
                                                         catalogue::Keyspace keyspace);
    port::Task<> carry_keyspaces_on();
    port::Task<Result<bool>> store_step(ClusterAccess::Recorded recorded, catalogue::Keyspace k,
                                        catalogue::Catalogue next);

    ClusterAccess& access_;
    Log log_;
};

}  // namespace asterias::node
