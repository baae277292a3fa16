#include "service/replica/modes/position.h"

#include <algorithm>

namespace asterias::replica {
namespace {
constexpr size_t kTalliedMax = 1024;  // entries
}

// While the members change, a write may have been acknowledged by fewer than their majority.
execute::Copies copies_of(const raft::Status& raft, dial::Mode mode) {
    const raft::Membership& members = raft.membership;
    execute::Copies copies{.majority =
                               std::max(members.voters.size(), members.outgoing.size()) / 2 + 1};
    if (mode != dial::Mode::Async && raft.membership_committed && !members.joint())
        copies.promised = copies.majority;
    copies.replicas.push_back({raft.leader, raft.durable});
    for (const raft::Status::Peer& peer : raft.peers)
        if (peer.recently_heard && members.votes(peer.member.replica))
            copies.replicas.push_back({peer.member.node, peer.match});
    return copies;
}

void WriteTally::note(LogIndex entry, uint64_t writes) {
    if (entries_.size() == kTalliedMax) entries_.pop_front();
    entries_.push_back({entry, writes_});
    writes_ += writes;
}

kv::Reply WriteTally::answer(const kv::Command& question) const {
    const LogIndex own(static_cast<uint64_t>(question.number2));
    if (entries_.empty() || own.next() < entries_.front().index) return kv::Reply::nil();
    const auto next = std::ranges::upper_bound(entries_, own, {}, &Entry::index);
    const uint64_t lacking = next == entries_.end() ? 0 : writes_ - next->writes_before;
    return kv::Reply::number(static_cast<int64_t>(lacking));
}

}  // namespace asterias::replica
