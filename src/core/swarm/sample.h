// core/swarm/sample.h: a file and a Hash for the laboratory and for tests.
#pragma once

#include <string>
#include <string_view>

#include "base/hash.h"
#include "core/swarm/exchange.h"

namespace asterias::swarm {

inline std::string weak_hash(std::string_view bytes) {
    std::string digits = std::to_string(stable_hash(bytes));
    digits.resize(kHashBytes);
    return digits;
}

// A file whose pieces count as whole ones, but contain only their numbers.
inline Bytes sample_piece(uint32_t index) { return Bytes::copy(std::to_string(index)); }
inline Manifest sample_manifest(uint32_t pieces) {
    std::string hashes;
    for (uint32_t index = 0; index < pieces; ++index)
        hashes += weak_hash(sample_piece(index).view());
    return Manifest::of(pieces * kPieceBytes, hashes);
}

}  // namespace asterias::swarm
