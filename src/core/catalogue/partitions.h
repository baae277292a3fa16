// core/catalogue/partitions.h: how the slots of a keyspace are divided among groups, and the moves
// that change this (docs/internals/adr/0037-partitions.md).
//
// A move replaces neighbouring groups (its sources) by new ones (its targets) with the same slots.
// A group never gains or loses a slot. A keyspace has one move at a time.
//
//   targets:   Filling ─▶ Taking ─▶ Holds      sources:   Holds ─▶ Retiring ─▶ Retired ─▶ (gone)
//                 └─▶ CalledOff ─▶ (gone)
//
// The keyspace's own group holds all slots at first. It stays when it is retired.
// Threading: values.
#pragma once

#include "core/catalogue/catalogue.h"
#include "core/catalogue/limits.def"

namespace asterias::catalogue {

inline constexpr size_t kMoveSourcesMax = 8;

// Such as "cart~12". No keyspace can have that name.
std::string partition_name(std::string_view owner, KeyspaceId id);
// Checks a decoded catalogue: the holders of each keyspace cover every slot exactly once.
bool has_each_slot_once(const Catalogue& catalogue);
bool has_tenure(const Catalogue& catalogue, KeyspaceId owner, Tenure tenure);
// Errors: Limit.
Result<void> check_room(const Catalogue& catalogue, size_t new_groups);

// Sets how many partitions the keyspace wants, or 0 for `auto`. A move that is still copying is
// called off if the number changes. Errors: NotFound, InvalidArgument, Limit, Conflict.
Result<Catalogue> with_partitions(const Catalogue& catalogue, std::string_view name,
                                  uint32_t partitions);
// Marks the targets of a move that is still copying.
void call_off(Catalogue& catalogue, KeyspaceId owner);

// The slots of so many partitions of nearly one size.
std::vector<kv::Slots> even_slots(uint32_t partitions, kv::Slots all = {});
// Of its holders, ascending.
std::vector<kv::Slots> held_slots(const Catalogue& catalogue, KeyspaceId owner);
// The targets of the next move towards the wanted number, or none.
std::vector<kv::Slots> next_targets(const Catalogue& catalogue, const Keyspace& owner);
// The slots of each move that leads to that number of partitions.
std::vector<kv::Slots> moves_towards(std::vector<kv::Slots> held, uint32_t partitions);
// A recovery has found that a holder is still closed or retired, or tracks a move that the
// catalogue does not know. It marks the holder with a `retired_at`, until it is open again.
inline bool is_to_be_reopened(const Keyspace& k) { return k.holds() && k.retired_at; }
bool has_move(const Catalogue& catalogue, KeyspaceId owner);
// It has the wanted partitions, although retired ones may be left.
bool is_divided_as_wanted(const Catalogue& catalogue, const Keyspace& owner);
// No move is under way, and no keyspace is on its way that takes keys from this one.
bool may_begin_move(const Catalogue& catalogue, const Keyspace& owner);

// The targets of a move are pinned if this one is. Requires: there are targets.
const Keyspace& first_source(const Catalogue& catalogue, KeyspaceId owner,
                             const std::vector<kv::Slots>& targets);
// Begins a move. Requires: may_begin_move(); the targets ascend without gaps, and cover whole
// holders. `nodes` may get copies. Errors: Limit, Unavailable (too few nodes).
Result<Catalogue> with_move(const Catalogue& catalogue, KeyspaceId owner,
                            const std::vector<kv::Slots>& targets, const std::vector<Birth>& nodes);

// Keys on their way from some groups to others.
struct Move {
    struct Side {
        GroupId group;
        kv::Slots slots{};
        bool operator==(const Side&) const = default;
    };
    std::vector<Side> sources, targets;  // ascending by slot
    std::string prefix{};                // of a new keyspace, or empty if all keys move
    bool takes_keys = true;              // else only the results of requests
    bool operator==(const Move&) const = default;

    // What the sources track (Order::What::Track).
    std::string tracked_name() const { return prefix.empty() ? std::string(kAllKeys) : prefix; }
};
// The move whose targets have this tenure. It has no sides if there is none.
Move move_of(const Catalogue& catalogue, KeyspaceId owner, Tenure of_targets);
// From `default` into a keyspace that is being created.
Move move_into(const Catalogue& catalogue, const Keyspace& created);

// Steps of whoever carries a move on.
Catalogue with_tenure(const Catalogue& catalogue, KeyspaceId owner, Tenure before, Tenure after);
// The sources change none of the moved keys behind `ends`. Sets Keyspace::entries_before.
void number_behind(Catalogue& catalogue, const Move& move, const std::vector<LogIndex>& ends);
// The targets hold, and the sources retire at these entries.
Catalogue handed_over(const Catalogue& catalogue, const Move& move,
                      const std::vector<LogIndex>& retired_at);
Catalogue without_partitions(const Catalogue& catalogue, const std::vector<Move::Side>& gone);

}  // namespace asterias::catalogue
