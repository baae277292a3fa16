// lab/protocols/dynamo/messages.h: what the members of a quorum ring send to each other.
#pragma once

#include <string_view>
#include <variant>

#include "lab/protocols/dynamo/store.h"

namespace asterias::quorum {

using RequestId = TaggedCounter<struct RequestIdTag>;

struct Write {
    static constexpr std::string_view kName = "write";
    RequestId id;  // or 0 for the replay of a hint
    Key key;
    Versions versions;
};
struct Written {
    static constexpr std::string_view kName = "written";
    RequestId id;
    Key key;
    uint64_t digest;  // of what the Write carried
};
struct Read {
    static constexpr std::string_view kName = "read";
    RequestId id;
    Key key;
};
struct Found {
    static constexpr std::string_view kName = "found";
    RequestId id;
    Versions versions;
};
struct Repair {
    static constexpr std::string_view kName = "repair";
    Key key;
    Versions versions;
};
struct Branches {
    static constexpr std::string_view kName = "tree hashes";
    MerkleTree::Branch parent;
    MerkleTree::Hashes hashes;
};
struct Leaf {
    static constexpr std::string_view kName = "tree leaf";
    MerkleTree::Branch leaf;
    MerkleTree::Digests digests;
    bool is_reply;
};
// Answered by Written once the receiver holds nothing that the tombstone replaces.
struct Confirm {
    static constexpr std::string_view kName = "confirm";
    RequestId id;
    Key key;
    Versions tombstone;
};
struct Purge {
    static constexpr std::string_view kName = "purge";
    Key key;
    uint64_t digest;
};

using Message = std::variant<Write, Written, Read, Found, Repair, Branches, Leaf, Confirm, Purge>;

}  // namespace asterias::quorum
