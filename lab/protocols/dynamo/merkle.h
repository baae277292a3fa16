// lab/protocols/dynamo/merkle.h: a tree of hashes over keys and the digests of their values. Two
// members find the keys that differ by descending only into the branches that differ.
//
// A branch holds the sum of the hashes below it. So a change updates one path, and equal contents
// give equal trees in any order of changes. It detects accidents, not forgery. Threading: a value.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <unordered_map>

namespace asterias::quorum {

class MerkleTree {
public:
    // The children of branch b are b * kFanOut + i.
    using Branch = uint32_t;
    static constexpr Branch kRoot = 1, kFanOut = 16, kLeaves = 65'536;
    using Hashes = std::array<uint64_t, kFanOut>;
    using Digests = std::map<std::string, uint64_t>;

    static bool is_leaf(Branch branch) { return branch >= kLeaves; }

    // The digest 0 removes the key.
    void set(const std::string& key, uint64_t digest);
    Hashes children(Branch branch) const;
    Digests keys(Branch leaf) const;

private:
    std::unordered_map<Branch, uint64_t> sums_;
    std::unordered_map<Branch, Digests> leaves_;
};

}  // namespace asterias::quorum
