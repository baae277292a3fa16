// core/site/roles.h: how the two sites of a pair change their roles. Each site sends its committed
// Role to the other again and again, and reacts to the Role that it receives.
//
// 1. A Role may arrive late, twice, or never. Epochs and attempts make an outdated one harmless.
// 2. Without a forced promotion, at most one site takes writes. The primary leaves HandedOver only
//    after the standby has recorded its promotion, or has recorded that it gives the attempt up.
// 3. A planned promotion happens at a moment that was taken after all groups had closed.
// 4. A site that learns of a higher epoch stops taking writes. Until the promoted site has seen
//    that, its `peer_may_write` is set.
// Threading: pure functions.
#pragma once

#include "core/site/state.h"

namespace asterias::site {

// `has_reached` says whether this site, as a standby, has all entries up to `peer.ends`.
State after_greeting(State own, const Role& peer, bool has_reached);

bool is_same_step(const Role& a, const Role& b);

// What the work of a phase has produced.
struct Finished {
    std::vector<stream::Position> ends{};  // by Closing
    Bytes fork{};                          // by Promoting
};
// The work of the phase of `began` is done. Nothing changes if the site has left that phase.
State after_work(State own, const Role& began, Finished finished);
// The primary gives up a switch that it has not handed over yet.
State called_off(State own, const Role& began, std::string why);

// The orders of operators. Each may be repeated. Errors: Conflict, with the way out.
Result<State> with_invitation(State own, std::string invitation, WallTime now);
Result<State> with_switch_wanted(State own);
Result<State> with_switch_cancelled(State own);
Result<State> promoted_by_force(State own);
Result<State> following_anew(State own, bool has_diverged = false);
Result<State> without_peer(State own, bool force);

// Returns the state in which `secret` is that of the pair. The first call of a standby spends the
// invitation. Errors: Conflict.
Result<State> admitted(State own, std::string_view secret, std::string_view invitation,
                       WallTime now);

}  // namespace asterias::site
