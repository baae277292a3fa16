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
#include "core/stream/lineage.h"
#include "core/stream/types.h"

namespace asterias::site {

// What one site asks the other (docs/internals/formats/site.md).
// stream::encode() and stream::decode() give their bytes. Threading: values.

// The values are part of the format.
enum class Question : uint8_t {
    Look = 1,     // no body; the reply is the Role as the asked node knows it
    Greet = 2,    // body and reply are Greetings
    Found = 3,    // no body; the reply is a Founding. A token alone may ask this, and nothing else
    Entries = 4,  // these four are the calls of stream::Source
    Slice = 5,
    Moments = 6,
    Release = 7,
    Fitness = 8,  // the reply is a Fitness. Version 0.3.0 answers with an error
};

struct Request {
    std::string secret{}, invitation{};
    ClusterId from{};
    uint64_t epoch = 0;
    Question question = Question::Look;
    Bytes body{};
    WIRE_FIELDS(secret, invitation, from, epoch, question, body)
};

// How far a standby is.
struct Progress {
    bool has_moment = false;  // the first copy is complete
    int64_t label_ms = 0;
    int64_t lag_ms = 0;
    uint64_t groups_to_copy = 0, copied_bytes = 0;
    std::string trouble{};  // why the last attempt to follow has failed, or empty
    WIRE_FIELDS(has_moment, label_ms, lag_ms, groups_to_copy, copied_bytes, trouble)
};

struct Greeting {
    Role role{};
    Contact contact{};
    std::string cluster_authority{};  // of a secured cluster, as PEM
    Progress progress{};
    bool has_schedule = false;  // of backups, even if it rests
    // These two come from a standby.
    stream::Lineage seen{};      // the stamps of the data that it has
    KeyspaceId next_keyspace{};  // it has used the IDs below this one
    WIRE_FIELDS(role, contact, cluster_authority, progress, has_schedule, seen, next_keyspace)
};

// What the first catalogue of a standby takes from the primary.
struct Founding {
    Bytes users{};                             // the section
    std::string authority{}, authority_key{};  // PEM; empty unless the primary is secured
    WIRE_FIELDS(users, authority, authority_key)
};

// What the other site checks before a switch, or before it finalizes an upgrade.
struct Fitness {
    uint64_t level = 0;  // the newest that all nodes know, or 0 if one does not answer
    std::vector<std::string> master_keys{};  // the IDs of those that the asked node has
    std::vector<NodeId> absent{};  // nodes that are down, and hold a replica of an `ap` keyspace
    std::string doubt{};  // why the site may not have all its data, if the request has a body
    WIRE_FIELDS(level, master_keys, absent, doubt)
};

// The body of the four calls of the stream. Each uses only its own arguments.
struct StreamCall {
    GroupId group{};
    uint64_t index = 0;  // `after` or `at_least`
    uint64_t bytes = 0;
    stream::KeyRange range{};
    std::vector<stream::Position> positions{};
    stream::Lineage seen{};  // a primary without these stamps answers with Conflict
    WIRE_FIELDS(group, index, bytes, range, positions, seen)
};

struct Moments {
    std::vector<stream::Moment> all{};
    stream::Stamp stamp{};
    WIRE_FIELDS(all, stamp)
};

struct StampedSlice {
    stream::Slice slice{};
    stream::Stamp stamp{};  // only if the slice is newer than the index that was asked for
    WIRE_FIELDS(slice, stamp)
};

// stream::decode() calls these.
bool is_well_formed(const Role& role);
bool is_well_formed(const Greeting& greeting);
bool is_well_formed(const Moments& moments);
inline bool is_well_formed(const StampedSlice& rows) { return is_well_formed(rows.slice); }

// A reply carries the code and the text of an error too, so that no status of a proxy can pass for
// the primary's NotFound.
Bytes encode_reply(const Result<Bytes>& reply);
// The outer error is Corrupt.
Result<Result<Bytes>> decode_reply(const Bytes& bytes);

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
