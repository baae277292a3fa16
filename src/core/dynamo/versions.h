// core/dynamo/versions.h: what is known of one key, as a dotted version vector: the
// versions that no write has replaced, each under the dot of its write, and a clock of all writes
// seen. Threading: values.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/dynamo/clocks.h"

namespace asterias::quorum {

enum class Conflicts : uint8_t { KeepSiblings, LastWriterWins };

struct Version {
    std::optional<std::string> value;  // none for a tombstone
    HybridTime written;
    HybridTime expires;  // or 0 for never
    bool operator==(const Version&) const = default;
};

struct Versions {
    std::map<crdt::Dot, Version> siblings;
    crdt::VectorClock seen;

    // Replaces the siblings that `context` contains, which are those that the writer has read.
    void write(crdt::Actor actor, const crdt::VectorClock& context, Version version);
    void merge(const Versions& other, Conflicts conflicts);

    // Without tombstones and expired versions.
    std::vector<std::string> values(HybridTime now) const;
    bool deleted() const;
    HybridTime latest() const;
    // Never 0.
    uint64_t digest() const;
    bool operator==(const Versions&) const = default;
};

}  // namespace asterias::quorum
