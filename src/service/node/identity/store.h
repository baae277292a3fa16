// service/node/identity/store.h: keeps the identity file of a running node up to date.
// 1. One write is under way at a time, and the next write has all changes that came meanwhile.
// 2. A directory that is fenced ends its node, after the reason is written.
// Threading: shard 0.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/log.h"
#include "port/scope.h"
#include "service/node/identity/identity.h"

namespace asterias::node {

// The reason for which a removed node is refused.
std::string was_removed(NodeId node);
// The reason for which a node is refused that a recovery took for lost.
std::string was_left_out(NodeId node);

class IdentityStore {
public:
    // Called once: when the change is durable, or with the error of the disk.
    using Saved = std::function<void(Result<void>)>;

    // `shard` outlives the store, and `scope` is closed before the store is destroyed.
    IdentityStore(port::Shard& shard, port::Scope& scope, std::string directory, Log log)
        : shard_(shard), scope_(scope), directory_(std::move(directory)), log_(log) {}

    const Identity& get() const { return identity_; }
    // A change is not durable before write() or save().
    Identity& edit() { return identity_; }
    // Requires: no write of save() is under way, as before the node has started.
    port::Task<Result<void>> write();
    // Writes the identity in the background, as it is now or later.
    void save(Saved saved = {});

    // The last start that this node saw of another node, or 0.
    Incarnation last_start(NodeId node) const;
    void note_start(NodeId node, Incarnation start);

    // Records that node `by` refuses this directory for good.
    void fence(NodeId by, const std::string& why);
    // For the operator: why the directory is fenced, and the way out.
    std::string fenced_text() const;
    // See Node::on_end().
    void on_end(std::function<void(const Error&)> end) { end_ = std::move(end); }

private:
    port::Task<> write_changes();
    bool is_removal(const std::string& reason) const;

    port::Shard& shard_;
    port::Scope& scope_;
    const std::string directory_;
    Log log_;
    Identity identity_;
    std::function<void(const Error&)> end_;
    std::vector<Saved> waiting_;  // for the next write
    bool changed_ = false, writing_ = false, ended_ = false;
};

}  // namespace asterias::node
