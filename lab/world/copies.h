// lab/world/copies.h: the ways to keep copies behind one interface, so that one workload drives
// all.
#pragma once

#include "lab/world/checkers.h"

namespace asterias::lab {

// What the members report during a run.
struct Evidence {
    // A member has delivered or committed a value. If a client waits there, it is acknowledged.
    std::function<void(NodeId, const peer::Value&)> on_done;
    OneOrder order;
    OneDecision decisions;
};

class Copies {
public:
    virtual ~Copies() = default;
    virtual bool takes_writes(NodeId) const { return true; }
    virtual void write(NodeId at, const peer::Value& value) = 0;
    // With what it had stored.
    virtual void restart(NodeId member) = 0;

    virtual std::set<peer::Value> values(NodeId member) const = 0;
    // The values that it has prepared, and can neither commit nor abort.
    virtual std::set<peer::Value> in_doubt(NodeId) const { return {}; }
    virtual bool owns(NodeId, const peer::Value&) const { return true; }
};

// What a protocol promises under faults.
enum class Promise : uint8_t { Nothing, AllCopies, Commit, CommitIfTimely, Consensus, Quorum };

struct Protocol {
    std::string_view name, family;
    Promise promise;
    uint32_t textbook;  // messages for each write and each other copy
    std::string_view remark;
    // The network and the evidence outlive the result.
    std::unique_ptr<Copies> (*make)(Network&, Evidence&, Quorums);
};
std::span<const Protocol> protocols();

}  // namespace asterias::lab
