// service/standby/claim.h: the exclusive right to give orders to the groups, and to change the
// record of core/standby/keyspaces.h. Taking a claim raises the epoch in the record. An earlier
// claim can then store nothing, and a group refuses it from the first order of the new one on.
// Threading: shard 0. The object and `access` outlive the tasks.
#pragma once

#include "core/site/phase.h"
#include "core/standby/keyspaces.h"
#include "service/cluster/access.h"

namespace asterias::standby {

// Returns an empty record if none is stored. Errors: Unavailable, Closed, Corrupt, Unsupported.
port::Task<Result<Record>> read_record(node::ClusterAccess& access);

kv::Command on_key(kv::Op op, std::string_view key, Bytes value = {});

class Claim {
public:
    // The claim holds only while the site is in one of `phases`.
    Claim(node::ClusterAccess& access, std::vector<site::Phase> phases)
        : access_(access), phases_(std::move(phases)) {}

    // Call this first. Errors: as store().
    port::Task<Result<>> take();
    // In place of take(), to go on under the claim that stored the record.
    void resume(Record record) { record_ = std::move(record); }

    // Both are as of the last take() or store().
    const Record& record() const { return record_; }
    const catalogue::Catalogue& catalogue() const { return catalogue_; }
    node::ClusterAccess& access() const { return access_; }

    // Applies `change` to the newest record and catalogue, and stores both in one transaction with
    // `commands`. The catalogue is stored only if its generation has changed. `change` may run
    // several times. Errors: those of `change`; Conflict; Unavailable (the outcome may be unknown,
    // and the claim is of no further use); Closed.
    using Change = std::function<Result<>(Record&, catalogue::Catalogue&)>;
    port::Task<Result<>> store(Change change, std::vector<kv::Command> commands = {});

private:
    node::ClusterAccess& access_;
    const std::vector<site::Phase> phases_;
    Record record_;  // its epoch is 0 until the claim is taken
    catalogue::Catalogue catalogue_;
};

}  // namespace asterias::standby
