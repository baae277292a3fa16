// What the verdicts of the failure detector mean to a group (rule 48). They move timers and wake
// quiet groups. No vote, commit or read depends on them, so a wrong one costs an election at most.
#include <algorithm>

#include "core/raft/impl.h"

namespace asterias::raft {

const Core::Impl::Suspect* Core::Impl::suspect(NodeId node) const {
    const auto found = std::ranges::find(suspects, node, &Suspect::node);
    return found == suspects.end() ? nullptr : &*found;
}

// A leader watches all members, and a follower its leader.
bool Core::Impl::depends_on(NodeId node) const {
    if (!leading()) return leader && node_of(leader) == node;
    const Member* member = membership().on(node);
    return member && peer(member->replica);
}

void Core::Impl::peer_silent(const PeerSilent& verdict) {
    if (quiet && depends_on(verdict.peer) && !MUTANT(raft_quiet_ignores_silence)) {
        wake();
        // The last beat of the node stands for the last heartbeat of the group. So an idle group
        // waits as long as it would with heartbeats, and has time for its question.
        const Instant last_beat = clock - std::min(verdict.silence, config.election_timeout_min);
        if (leading()) {
            peer(membership().on(verdict.peer)->replica)->heard(last_beat);
        } else {
            heard_leader = last_beat;
            election_deadline =
                std::max(*heard_leader + election_timeout, clock + config.heartbeat_interval);
        }
    }
    std::erase_if(suspects, [&](const Suspect& s) { return s.node == verdict.peer; });
    suspects.push_back({verdict.peer, verdict.patience});
}

void Core::Impl::peer_heard(NodeId peer) {
    if (depends_on(peer)) wake();
    std::erase_if(suspects, [peer](const Suspect& s) { return s.node == peer; });
}

// Both have to be silent, the node and the group: the beats come from another thread than the
// messages of most groups.
bool Core::Impl::leader_is_overdue() const {
    if (suspects.empty() || !heard_leader || quiet) return false;
    const Suspect* s = suspect(node_of(leader));
    return s && s->patience > Duration{} && s->patience < config.election_timeout_min &&
           clock - *heard_leader >= s->patience;
}

bool Core::Impl::waits_for_suspects_only(const Tally& tally) const {
    return std::ranges::all_of(voting_members(membership()), [&](const Member& m) {
        const Suspect* s = suspect(m.node);
        return std::ranges::count(tally.granted, m.replica) > 0 ||
               std::ranges::count(tally.refused, m.replica) > 0 || (s && s->patience > Duration{});
    });
}

// At each tick of a replica that is awake and does not lead.
void Core::Impl::watch_leader() {
    if (!has_detector() || !leader) return;
    if (!told_to_rest && leader_is_overdue()) {
        election_deadline = clock;
        return;
    }
    // A node that never sent a beat runs an earlier version, whose groups are never quiet.
    const Suspect* s = suspect(node_of(leader));
    const bool may_be_quiet = told_to_rest || !s || s->patience > Duration{};
    if (may_be_quiet && clock >= next_question) ask_for_heartbeat();
}

}  // namespace asterias::raft
