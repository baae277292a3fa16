#include "core/site/roles.h"

#include "base/text.h"

namespace asterias::site {
namespace {

using enum Phase;

bool is_switching(Phase phase) {
    return phase == Quiescing || phase == Closing || phase == HandedOver;
}

// The attempts of an epoch are numbered from 1.
Role first_of_epoch(Phase phase, uint64_t epoch) { return {.phase = phase, .epoch = epoch}; }

Role after_later_epoch(const Role& own, const Role& peer) {
    if (own.phase == Promoting) return own;
    if (own.phase == HandedOver && !peer.was_forced && peer.epoch == own.epoch + 1) {
        if (peer.phase == Promoting) return own;
        Role next = first_of_epoch(Rejoining, peer.epoch);
        next.fork = peer.fork;
        return next;
    }
    const bool is_closed = own.phase == Fenced || is_standby(own.phase);
    return first_of_epoch(is_closed ? own.phase : Fencing, peer.epoch);
}

Role primary_after(Role own, const Role& standby) {
    const bool is_newer = standby.attempt > own.attempt;
    if (own.phase == Serving && is_newer && standby.wants_switch) {
        own.phase = Quiescing;
        own.attempt = standby.attempt;
        own.failure.clear();
    } else if (is_switching(own.phase) &&
               (is_newer || (standby.attempt == own.attempt && !standby.wants_switch))) {
        own.phase = Reopening;
        own.failure = "it was cancelled at the standby";
    }
    return own;
}

Role standby_after(Role own, const Role& primary, bool has_reached) {
    if (!own.wants_switch) {
        own.attempt = std::max(own.attempt, primary.attempt);
        return own;
    }
    if (primary.attempt < own.attempt) return own;
    if (primary.attempt > own.attempt || primary.phase == Serving || primary.phase == Reopening) {
        own.wants_switch = false;
        own.attempt = primary.attempt;
        own.failure = primary.failure;
    } else if (primary.phase == HandedOver && has_reached) {
        return first_of_epoch(Promoting, own.epoch + 1);
    }
    return own;
}

std::unexpected<Error> not_a_standby(const State& own) {
    if (own.role.phase == Rejoining)
        return fail(Errc::Conflict, "this site is just becoming a standby. Try again soon");
    if (own.role.phase == Fencing || own.role.phase == Fenced)
        return fail(Errc::Conflict,
                    "the other site was promoted. Make this site its standby with asterias site "
                    "follow --discard, or separate the sites with asterias site remove --force");
    return fail(Errc::Conflict, own.is_paired()
                                    ? "this site is the primary. Run the command at the standby"
                                    : "this cluster is no standby");
}

}  // namespace

bool is_well_formed(const Role& role) { return role.phase <= kLastPhase; }

bool is_well_formed(const Greeting& greeting) {
    return is_well_formed(greeting.role) && greeting.contact.addresses.size() <= kAddressesMax;
}

bool is_well_formed(const Moments& moments) {
    return std::ranges::all_of(moments.all, [](auto& one) { return stream::is_well_formed(one); });
}

Bytes encode_reply(const Result<Bytes>& reply) {
    const std::string_view body = reply ? reply->view() : reply.error().context;
    const int code = reply ? 0 : std::to_underlying(reply.error().code) + 1;
    return wire::Writer(body.size() + 16).u8(static_cast<uint8_t>(code)).bytes(body).take();
}

Result<Result<Bytes>> decode_reply(const Bytes& bytes) {
    wire::Reader in(bytes);
    const uint8_t code = in.u8();
    const Bytes body = in.bytes();
    if (!in.ok() || !in.at_end() || code > std::to_underlying(Errc::Conflict) + 1)
        return fail(Errc::Corrupt, "its reply is not that of a site");
    Result<Bytes> reply = body;
    if (code != 0) reply = fail(static_cast<Errc>(code - 1), without_controls(body.view()));
    return Result<Result<Bytes>>(std::in_place, std::move(reply));
}

bool is_same_step(const Role& a, const Role& b) {
    return a.phase == b.phase && a.epoch == b.epoch && a.attempt == b.attempt;
}

State after_greeting(State own, const Role& peer, bool has_reached) {
    if (!own.is_paired() || peer.epoch < own.role.epoch) return own;
    if (peer.epoch > own.role.epoch) {
        own.role = after_later_epoch(own.role, peer);
        if (own.role.epoch == peer.epoch) own.peer_may_write = false;
        return own;
    }
    if (peer.phase == Fenced || peer.phase == Rejoining || peer.phase == Following)
        own.peer_may_write = false;
    if (own.role.phase == Following && peer.phase <= Reopening)
        own.role = standby_after(own.role, peer, has_reached);
    else if (peer.phase == Following)
        own.role = primary_after(own.role, peer);
    return own;
}

State after_work(State own, const Role& began, Finished finished) {
    Role& role = own.role;
    if (!is_same_step(role, began)) return own;
    switch (role.phase) {
        case Quiescing:
            role.phase = Closing;
            break;
        case Closing:
            role.phase = HandedOver;
            role.ends = std::move(finished.ends);
            break;
        case Promoting:
            role.fork = std::move(finished.fork);
            [[fallthrough]];
        case Reopening:
            own.has_closed_servers = role.phase == Reopening;
            role.phase = Serving;
            role.ends.clear();
            own.has_late_copies = true;
            break;
        case Serving:
            own.has_late_copies = own.has_closed_servers = false;
            break;
        case Fencing:
            role.phase = Fenced;
            break;
        case Rejoining:
            role.phase = Following;
            role.fork = {};
            break;
        default:
            break;
    }
    return own;
}

State called_off(State own, const Role& began, std::string why) {
    if (!is_same_step(own.role, began) || (began.phase != Quiescing && began.phase != Closing))
        return own;
    own.role.phase = Reopening;
    own.role.failure = std::move(why);
    return own;
}

Result<State> with_invitation(State own, std::string invitation, WallTime now) {
    if (own.is_paired() || own.role.phase != Serving)
        return fail(Errc::Conflict,
                    is_standby(own.role.phase)
                        ? "this site is a standby, and a standby cannot have one of its own"
                        : "this cluster has a second site already. To replace that site, first "
                          "run asterias site remove");
    own.role = {};
    own.invitation = std::move(invitation);
    own.invitation_expires_ms = now.millis() + kInvitationLife / milliseconds(1);
    return own;
}

Result<State> with_switch_wanted(State own) {
    if (own.role.phase == Promoting) return own;
    if (own.role.phase != Following) return not_a_standby(own);
    if (!std::exchange(own.role.wants_switch, true)) ++own.role.attempt;
    own.role.failure.clear();
    return own;
}

Result<State> with_switch_cancelled(State own) {
    if (own.role.phase == Promoting)
        return fail(Errc::Conflict,
                    "the switch can no longer be cancelled. When it has ended, switch back with "
                    "asterias site promote at the other site");
    if (own.role.phase == HandedOver)
        return fail(Errc::Conflict,
                    "only the standby can cancel now, because it may have been promoted. If the "
                    "standby is lost, run asterias site remove --force");
    if (own.role.phase != Following) {
        const Role began = own.role;
        return called_off(std::move(own), began, "it was cancelled at the primary");
    }
    if (std::exchange(own.role.wants_switch, false)) own.role.failure = "it was cancelled";
    return own;
}

Result<State> promoted_by_force(State own) {
    // A planned promotion waits for every `ap` copy. Force lets it go on without one.
    if (own.role.phase == Following) own.role = first_of_epoch(Promoting, own.role.epoch + 1);
    if (own.role.phase != Promoting) return not_a_standby(own);
    if (!std::exchange(own.role.was_forced, true)) own.peer_may_write = true;
    return own;
}

Result<State> following_anew(State own, bool has_diverged) {
    if (own.role.phase == Following && has_diverged)
        own.role = first_of_epoch(Rejoining, own.role.epoch);
    const Phase phase = own.role.phase;
    if (phase == Rejoining || phase == Following) return own;
    if (phase == Fencing)
        return fail(Errc::Conflict,
                    "this site still closes its keyspaces. asterias why shows what it waits for");
    if (phase != Fenced || !own.is_paired())
        return fail(Errc::Conflict,
                    "only a site whose standby was promoted by force can follow this way. To "
                    "switch the roles, run asterias site promote at the standby");
    own.role = first_of_epoch(Rejoining, own.role.epoch);
    return own;
}

Result<State> without_peer(State own, bool force) {
    const Phase phase = own.role.phase;
    if (is_standby(phase))
        return fail(Errc::Conflict,
                    "this site is a standby. Run the command at the primary. If this site is to "
                    "take writes of its own afterwards, run asterias site promote --force here");
    if (!force && (phase == HandedOver || phase == Fencing || phase == Fenced))
        return fail(Errc::Conflict,
                    "the other site may take writes, and this site would then take writes too. If "
                    "that site is gone, or if the two are to go separate ways, add --force");
    if (!force && own.peer_may_write)
        return fail(Errc::Conflict,
                    "the old primary does not know of the promotion, and takes writes if it comes "
                    "back. If it is gone for good, add --force");
    Role role = first_of_epoch(phase == Serving ? Serving : Reopening, own.role.epoch);
    role.attempt = own.role.attempt;
    return State{.role = std::move(role),
                 .has_late_copies = own.has_late_copies,
                 .has_closed_servers = own.has_closed_servers};
}

Result<State> admitted(State own, std::string_view secret, std::string_view invitation,
                       WallTime now) {
    if (is_secret(secret, own.secret)) return own;
    if (own.is_paired() || !is_secret(invitation, own.invitation))
        return fail(Errc::Conflict,
                    "it does not know this site. The token was used or replaced, the site was "
                    "removed there, or the address is that of another cluster");
    if (now.millis() > own.invitation_expires_ms)
        return fail(Errc::Conflict,
                    "the token has expired (site-invitation-life). Get a new one with asterias "
                    "site invite");
    if (secret.empty()) return own;
    own.secret = secret;
    own.invitation.clear();
    own.invitation_expires_ms = 0;
    return own;
}

}  // namespace asterias::site
