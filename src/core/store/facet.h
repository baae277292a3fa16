// core/store/facet.h: the keyspaces that facets make for themselves. facets.def lists them
// (docs/internals/adr/0041-locks.md).
// 1. A command reaches one only by Command::facet, never by its keys. The first such command
//    makes it.
// 2. It has one group, evicts nothing, and is left out of all that users do to all keys.
// 3. The facet keeps its data in one collection of Type::Internal, at kFacetKey. Only @limits
//    has keys instead: those of CL.THROTTLE, for the rate limits of the proxy.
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
        kBulk = 2,            // its group has far more bytes than keys, and gives way to others
        kHoldsContent = 4,    // its bytes count against the --bytes-max of its unit
        kWatchedByNodes = 8,  // nodes subscribe to its bells, so the metric of clients omits them
    };
    Facet facet;
    std::string_view keyspace;  // no other keyspace has a name with '@'
    // The name of the call that the leader runs with the ID of an expired lease, or empty.
    std::string_view timer_call;
    // The keyspaces of a unit are dropped and restored together. This is the first of them, or None
    // for a keyspace that stands alone.
    Facet unit;
    std::string_view content;  // how messages name the data of the unit; only in its first row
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
// Facet::None for any other keyspace.
constexpr Facet facet_of(std::string_view keyspace) {
    for (const FacetRow& row : kFacetRows)
        if (row.keyspace == keyspace) return row.facet;
    return Facet::None;
}

// The databases of such a keyspace.
inline constexpr uint16_t kFacetDatabase = 0, kLeaseDatabase = 1, kBellDatabase = 2;
inline const Bytes kFacetKey = Bytes::literal("store");

// Sends an event to the subscribers of the key `bell`, and stores nothing. The event carries `news`
// as its value, unless that value is long or the command is part of a transaction.
void ring(Run& run, std::string_view bell, Bytes news = {});
// The same for all subscribers.
void ring_all(Run& run);

}  // namespace asterias::kv
