// edge/shared/cluster/share.h: the part of all keys that a node shows to cluster clients, which add
// up DBSIZE, KEYS and SCAN of all primaries. It is the partitions of `default` that the primary of
// the node leads. The primary of slot 0 also has all other keyspaces. Threading: a value.
#pragma once

#include <map>

#include "edge/shared/cluster/slot_map.h"

namespace asterias::edge {

class Share {
public:
    Share() = default;  // all keys
    Share(const SlotMap& map, NodeId node);

    // Equal for equal shares, and 0 for all keys.
    uint64_t mark() const { return mark_; }
    // Takes the answer of `asked` (0: the first keyspace) to a command on all keys. It empties the
    // answer if that is not of this share. Returns the listing with what is left to ask.
    execute::Listing narrow(kv::Op op, KeyspaceId asked, kv::Reply& answer,
                            execute::Listing listing) const;

private:
    bool has(KeyspaceId keyspace) const;

    std::map<KeyspaceId, bool> partitions_;
    bool has_others_ = true;
    uint64_t mark_ = 0;
};

}  // namespace asterias::edge
