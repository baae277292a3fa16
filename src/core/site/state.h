// core/site/state.h: what a cluster records about its pair of sites, in the section Site of the
// catalogue (docs/internals/formats/site.md). Threading: values.
#pragma once

#include <string>
#include <vector>

#include "base/time.h"
#include "core/catalogue/catalogue.h"
#include "core/site/limits.def"
#include "core/site/phase.h"
#include "core/stream/types.h"
#include "wire/members.h"

namespace asterias::site {

// How the HTTP ports of a site are reached.
struct Contact {
    std::vector<std::string> addresses{};  // "host:port"
    bool needs_tls = false;
    std::string authority{};  // PEM, or empty for the authorities of the system
    bool operator==(const Contact&) const = default;
    WIRE_FIELDS(addresses, needs_tls, authority)
};

// The part of the state that the other site learns, and acts upon (roles.h).
struct Role {
    Phase phase = Phase::Serving;
    uint64_t epoch = 0;                    // counts the promotions of the pair
    uint64_t attempt = 0;                  // counts the requests for a planned switch
    bool wants_switch = false;             // at a standby: `attempt` is still wanted
    std::string failure{};                 // why the primary has called `attempt` off
    std::vector<stream::Position> ends{};  // in HandedOver: no later entry changes data
    bool was_forced = false;               // the promotion that began `epoch`
    Bytes fork{};  // where the old primary goes on after a planned switch; empty for a new copy
    bool operator==(const Role&) const = default;
    WIRE_FIELDS(phase, epoch, attempt, wants_switch, failure, ends, was_forced, fork)
};

struct State {
    Role role{};
    // After a forced promotion, until the old primary reports that it has closed its groups.
    bool peer_may_write = false;
    std::string secret{};      // of the pair; empty at a primary whose standby has not called yet
    std::string invitation{};  // the secret of the token, until the first call has used it
    int64_t invitation_expires_ms = 0;
    Contact peer{};
    // The operator's choices for this site's own Contact. Empty ones follow from the nodes.
    std::vector<std::string> addresses{};
    std::string authority{};
    // From the opening of the groups, until the `ap` copies whose nodes were down are open too.
    bool has_late_copies = false;
    // With has_late_copies: a switch was called off, and PostgreSQL may still be closed.
    bool has_closed_servers = false;
    bool peer_has_schedule = false;  // of backups, as of its last greeting
    // Changes when a new copy of the primary is complete, in which revisions may have gone back.
    uint64_t copy = 0;
    bool operator==(const State&) const = default;
    WIRE_FIELDS(role, peer_may_write, secret, invitation, invitation_expires_ms, peer, addresses,
                authority, has_late_copies, has_closed_servers, peer_has_schedule, copy)

    bool is_paired() const { return !secret.empty(); }
    bool is_alone() const { return secret.empty() && invitation.empty(); }
};

// Returns empty bytes for a site that serves alone. The first byte is the phase.
Bytes encode(const State& state);
// Errors: Corrupt.
Result<State> decode_state(const Bytes& bytes);
// A section that cannot be read gives a fenced site without a peer.
State state_of(const catalogue::Catalogue& catalogue);
// Returns the same generation if nothing changes. Errors: as catalogue::with_section().
Result<catalogue::Catalogue> with_state(const catalogue::Catalogue& catalogue, const State& state);

// What `asterias site invite` prints, and `asterias init --standby` takes.
struct Token {
    std::string invitation{};
    Contact primary{};
    WIRE_FIELDS(invitation, primary)
};
std::string text_of(const Token& token);
// White space is ignored. Errors: InvalidArgument, whose text does not quote the token.
Result<Token> read_token(std::string_view text);

// The state of a new standby. `secret` is a random text that only this standby knows.
State standby_of(const Token& token, std::string secret, std::vector<std::string> addresses);

// Compares in a time that does not depend on the content. An empty secret equals nothing.
bool is_secret(std::string_view presented, std::string_view stored);

}  // namespace asterias::site
