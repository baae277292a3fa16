// service/replica/scrub_digest.h: the digest of a slice of the state of a group. Copies that have
// applied the same entries have the same digests (ADR 0036). So a digest leaves out what each copy
// does in its own time:
// 1. garbage records, and the elements of collections that have lost their key;
// 2. the indexes that a copy derives from its records (apply/indexes.h).
// Threading: these functions block, so call them inside Engine::visit().
#pragma once

#include <functional>

#include "base/ids.h"
#include "core/store/facet.h"
#include "port/engine.h"

namespace asterias::replica {

// The records from a key on, up to the one with which they have `bytes`.
struct SliceBounds {
    Bytes from;  // empty for the first slice
    uint64_t bytes = 0;
    bool operator==(const SliceBounds&) const = default;
};

struct Digest {
    uint64_t hash = 0, records = 0, bytes = 0;
    Bytes next{};  // where the next slice begins, or empty after the last one
    bool operator==(const Digest&) const = default;
};

// Calls `each`, if it is given, with every record that counts. Errors: those of the view.
Result<Digest> digest_of(port::EngineSnapshot& view, GroupId group, const SliceBounds& slice,
                         const std::function<void(const port::KeyValue&)>& each = {});

// Errors: Corrupt, if the record has a checksum of its facet, and that is wrong. Such a record must
// not be copied, and must not count in a vote, because a copy may have given it a majority.
Result<> check_row(kv::Facet facet, const port::KeyValue& record);

// Reads a slice of everything that the group has in the engine, also what no digest covers. Returns
// Digest::next. Errors: those of the view, except for a damaged value in a pack. Such damage ends
// with the replica, whereas a damaged table would also break later compactions.
Result<Bytes> read_through(port::EngineSnapshot& view, GroupId group, const SliceBounds& slice);

}  // namespace asterias::replica
