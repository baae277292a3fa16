// core/store/facet.h: the internal keyspaces that facets create. facets.def lists them
// (docs/internals/adr/0041-locks.md).
// 1. A command selects such a keyspace only by Command::facet, never by its keys. The first such
//    command creates the keyspace.
// 2. The keyspace has one group and evicts nothing. Users' operations on all keys skip it.
// 3. The facet keeps its data in one collection of Type::Internal, at kFacetKey. Only @limits
//    has ordinary keys instead, which CL.THROTTLE writes for the rate limits of the proxy.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

#include "base/bytes.h"

namespace asterias::kv {

class Run;

enum class Facet : uint8_t {
    None,
#define FACET(id, ...) id,
#include "core/store/facets.def"
#undef FACET
};

struct FacetRow {
    enum Flag : uint8_t {
        kNotBackedUp = 1,
        kBulk = 2,            // the group has large values, and yields to other groups
        kHoldsContent = 4,    // the bytes count against the feature's --bytes-max
        kWatchedByNodes = 8,  // the subscribers are nodes, so the client metric omits them
    };
    Facet facet;
    std::string_view keyspace;  // no other keyspace has a name with '@'
    // The name of the call that the leader runs with the ID of an expired lease, or empty.
    std::string_view timer_call;
    // The first keyspace of this keyspace's unit, or None if it stands alone. The keyspaces of a
    // unit are dropped and restored together.
    Facet unit;
    std::string_view content;  // names the unit's data in messages; set only in its first row
    unsigned flags;
};
inline constexpr auto kFacetRows = [] {
    using enum FacetRow::Flag;
    return std::to_array<FacetRow>({
        {},  // Facet::None
#define FACET(id, keyspace, timer_call, unit, content, flags) \
    {Facet::id, keyspace, timer_call, Facet::unit, content, flags},
#include "core/store/facets.def"
#undef FACET
    });
}();
constexpr const FacetRow& row_of(Facet facet) { return kFacetRows[static_cast<size_t>(facet)]; }
constexpr bool has_flag(Facet facet, FacetRow::Flag flag) { return row_of(facet).flags & flag; }
// True for the groups that hold the partitions of topics.
constexpr bool is_log(Facet facet) { return facet >= Facet::Log1 && facet <= Facet::Log8; }
// True for the groups that hold the chunks of files.
constexpr bool is_chunks(Facet facet) { return facet >= Facet::Chunks1 && facet <= Facet::Chunks8; }
constexpr bool is_bulk(Facet facet) { return has_flag(facet, FacetRow::kBulk); }
// Returns the facet that owns the keyspace, or Facet::None for an ordinary keyspace.
constexpr Facet facet_of(std::string_view keyspace) {
    for (const FacetRow& row : kFacetRows)
        if (row.keyspace == keyspace) return row.facet;
    return Facet::None;
}

// The database numbers within a facet's keyspace.
inline constexpr uint16_t kFacetDatabase = 0, kLeaseDatabase = 1, kBellDatabase = 2;
inline const Bytes kFacetKey = Bytes::literal("store");

// Notifies the subscribers of the key `bell`, and stores nothing. The notification carries `news`
// as its value, unless that value is long or the command is part of a transaction.
void ring(Run& run, std::string_view bell, Bytes news = {});
// Notifies all subscribers, whichever key they watch.
void ring_all(Run& run);

}  // namespace asterias::kv
