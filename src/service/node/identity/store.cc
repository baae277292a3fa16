#include "service/node/identity/store.h"

namespace asterias::node {

std::string was_removed(NodeId node) {
    return "node " + to_string(node) + " was removed from its cluster";
}

std::string was_left_out(NodeId node) {
    return "node " + to_string(node) + " was given up when its cluster was recovered";
}

// Released nodes send that sentence without a code, and identity files hold it. So the sentence is
// part of both formats, and must not be reworded.
bool IdentityStore::is_removal(const std::string& reason) const {
    return reason == was_removed(identity_.node);
}

port::Task<Result<void>> IdentityStore::write() {
    return store_identity(shard_.disk(), directory_, identity_);
}

void IdentityStore::save(Saved saved) {
    if (saved) waiting_.push_back(std::move(saved));
    changed_ = true;
    if (!std::exchange(writing_, true)) scope_.spawn("node.keep", write_changes());
}

// If a write fails, the changes are known until this process ends.
port::Task<> IdentityStore::write_changes() {
    while (std::exchange(changed_, false)) {
        const auto waiting = std::exchange(waiting_, {});
        const auto stored = co_await write();
        if (!stored) log_.error("cannot write the identity file: " + stored.error().describe());
        for (const Saved& saved : waiting)
            saved(stored);
    }
    writing_ = false;
    if (identity_.fenced.empty() || std::exchange(ended_, true)) co_return;
    const Error why{is_removal(identity_.fenced) ? Errc::Closed : Errc::Conflict, fenced_text()};
    if (end_)
        end_(why);
    else
        shard_.fatal(why.context.c_str());
}

Incarnation IdentityStore::last_start(NodeId node) const {
    const auto seen = identity_.seen.find(node);
    return seen == identity_.seen.end() ? Incarnation() : seen->second;
}

void IdentityStore::note_start(NodeId node, Incarnation start) {
    if (start <= last_start(node)) return;
    identity_.seen[node] = start;
    save();
}

void IdentityStore::fence(NodeId by, const std::string& why) {
    if (!identity_.fenced.empty()) return;
    const bool removed = is_removal(why);
    const bool known = removed || why == was_left_out(identity_.node);
    identity_.fenced = known ? why : "node " + to_string(by) + " refused this node: " + why;
    if (!removed) log_.error(identity_.fenced);
    save();
}

std::string IdentityStore::fenced_text() const {
    if (is_removal(identity_.fenced))
        return identity_.fenced +
               ", and the cluster no longer uses this directory. Before you delete it, save what "
               "you need from its folder `programs`, which no other node has. To use the "
               "machine again, start it on an empty directory with --join HOST.";
    if (identity_.fenced == was_left_out(identity_.node))
        return identity_.fenced +
               " (asterias recover). The cluster has gone on without this directory, which can "
               "never take part again. Keep it, since it may hold writes that reached no "
               "survivor. To use the machine, start it on another, empty directory with "
               "--join HOST.";
    const std::string node = to_string(identity_.node);
    return identity_.fenced +
           "\nThis directory must not take part again, and restarting it does not help. If node " +
           node +
           " has another directory that it used last, start the node on that one. Otherwise, end "
           "every process that uses a copy of this directory. Then start the node on another, "
           "empty directory with --join HOST:PORT --replace " +
           node + ". Keep this one, since it may hold data that no other node has.";
}

}  // namespace asterias::node
