// Quiescence: a group that nobody needs sends nothing, and notices when it is needed (rule 40).
//
// The leader says so in a last heartbeat, once every member on a live node has everything. From
// then on silence means nothing to its followers: the failure detector reports a node that falls
// silent (suspicion.cc). A follower that is in doubt, or has missed the last heartbeat, asks the
// leader for another one long before it would ask for votes.
#include <algorithm>

#include "core/raft/impl.h"

namespace asterias::raft {

bool Core::Impl::may_go_quiet() const {
    const Leader& l = *leading();
    const Membership& m = membership();
    if (config.quiesce_after == Duration{} || clock - last_use < config.quiesce_after) return false;
    const bool changing = m.joint() || m.promote || memberships.index() > commit;
    const bool reading = !l.reads_new.empty() || !l.reads_begun.empty();
    const bool at_rest = commit == log.last() && applied_index == commit &&
                         durability.index() == log.last() && !durability.writing();
    if (!ready_to_lead() || changing || reading || stalled_since || !at_rest) return false;
    return std::ranges::all_of(l.peers, [this](const Progress& p) { return rests_with(p); });
}

// The detector wakes the group when a suspected node returns. The others are a quorum, or
// check_quorum_contact() would have ended this lead. A suspected node that answers sends no beats.
bool Core::Impl::rests_with(const Progress& p) const {
    const bool heard = heard_lately(p.member().replica);
    if (suspect(p.member().node)) return !heard;
    return heard && p.match() == log.last() && p.acked_round() >= leading()->round_of_waking;
}

void Core::Impl::go_quiet() {
    quiet = true;
    leading()->heartbeat_due = sends_due = true;  // the last one says so
}

// A follower stays awake if it lacks anything, or if the detector could not report its leader.
void Core::Impl::follow_into_quiet(const Heartbeat& heartbeat) {
    told_to_rest = heartbeat.quiesce;
    quiet = told_to_rest && heartbeat.commit == log.last() && durability.index() == log.last() &&
            !installing && !stalled_since && !suspect(node_of(leader));
}

void Core::Impl::ask_for_heartbeat() {
    next_question = clock + config.heartbeat_interval;
    answer(leader, HeartbeatReply{});
}

// The question does not show that the peer hears this leader, so it counts for no quorum.
void Core::Impl::heartbeat_asked(const Progress& p) {
    if (quiet && p.match() == log.last()) return send_heartbeat(p);
    wake();
}

void Core::Impl::used() {
    last_use = clock;
    told_to_rest = false;
    wake();
}

void Core::Impl::wake() {
    if (!quiet) return;
    quiet = false;
    if (Leader* l = leading()) {
        // They were silent because they were told to be.
        for (Progress& p : l->peers)
            if (!suspect(p.member().node)) p.heard(clock);
        l->round_of_waking = l->round + 1;
        l->heartbeat_due = sends_due = true;
        l->next_heartbeat = clock + config.heartbeat_interval;
        return;
    }
    if (heard_leader) heard_leader = clock;
    election_deadline = clock + election_timeout;
    if (leader) ask_for_heartbeat();
}

}  // namespace asterias::raft
