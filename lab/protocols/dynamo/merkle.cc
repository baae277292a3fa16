#include "lab/protocols/dynamo/merkle.h"

#include <utility>

#include "base/hash.h"
#include "base/mutant.h"
#include "base/prng.h"

namespace asterias::quorum {

void MerkleTree::set(const std::string& key, uint64_t digest) {
    const uint64_t key_hash = stable_hash(key);
    const auto weight = [&](uint64_t of) { return of == 0 ? 0 : Prng(key_hash ^ of).next(); };
    const auto leaf = static_cast<Branch>(kLeaves + key_hash % kLeaves);
    const uint64_t before = std::exchange(leaves_[leaf][key], digest);
    if (digest == 0) leaves_[leaf].erase(key);
    const uint64_t change = weight(digest) - (MUTANT(quorum_tree_keeps_past) ? 0 : weight(before));
    for (Branch branch = leaf; branch != kRoot; branch /= kFanOut)
        sums_[branch] += change;
}

MerkleTree::Hashes MerkleTree::children(Branch branch) const {
    Hashes hashes{};
    for (Branch i = 0; i < kFanOut; ++i)
        if (const auto sum = sums_.find(branch * kFanOut + i); sum != sums_.end())
            hashes[i] = sum->second;
    return hashes;
}

MerkleTree::Digests MerkleTree::keys(Branch leaf) const {
    const auto found = leaves_.find(leaf);
    return found == leaves_.end() ? Digests() : found->second;
}

}  // namespace asterias::quorum
