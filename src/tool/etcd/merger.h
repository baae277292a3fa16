// tool/etcd/merger.h: adds the keys of an etcd to a cluster by ordinary transactions. It needs only
// the right to those keys, works with nodes of every release, and leaves the cluster's other keys,
// its history and its watches alone. Threading: one thread.
#pragma once

#include <map>

#include "tool/etcd/port.h"

namespace asterias::app::from_etcd {

class Merger {
public:
    Merger(EtcdPort& source, EtcdPort& target, bool replaces)
        : source_(source), target_(target), replaces_(replaces) {}

    // Copies the keys as they were at this revision of the source.
    Result<> run(int64_t revision);

    uint64_t written() const { return written_; }
    uint64_t kept() const { return kept_; }
    uint64_t expired() const { return expired_; }
    uint64_t leases() const;

private:
    Result<bool> carry_lease(int64_t id);
    Result<> carry_other_leases();
    etcd::RequestOp operation_for(const etcd::KeyValue& one) const;
    Result<> write(const std::vector<etcd::KeyValue>& batch);

    EtcdPort &source_, &target_;
    const bool replaces_;
    std::map<int64_t, bool> leases_;  // whether each still lasts
    uint64_t written_ = 0, kept_ = 0, expired_ = 0;
};

}  // namespace asterias::app::from_etcd
