// tool/follow/shards.h: the servers that together have all keys of a Redis. These are the primaries
// of a Redis Cluster, or else the one server that the user has named.
// Errors: those of Source, and kSlotsMoved. Threading: one thread for each copy.
// Reference: the reply of CLUSTER NODES.
#pragma once

#include <bitset>
#include <map>

#include "core/store/slot.h"
#include "tool/follow/source.h"

namespace asterias::app::follow {

// The streams of two primaries have no common order, so a key that moves cannot be followed.
inline constexpr Errc kSlotsMoved = Errc::AlreadyExists;
std::unexpected<Error> slots_moved(const std::string& sign);

struct Shard {
    std::bitset<kv::kSlots> slots{};
    port::Address primary{};
    std::string epoch{};     // changes with the primary, and when a slot leaves and comes back
    bool is_myself = false;  // the primary is the node that has answered
    std::string moving{};    // a slot that this primary is sending or receiving, or empty

    bool has(std::string_view key) const { return slots[kv::slot_of(key)]; }
    // For a key that the primary has sent. Errors: kSlotsMoved.
    Result<> check_has(std::string_view key) const;
};

struct NodeList {
    std::vector<Shard> shards{};  // in the order of their first slots
    std::vector<port::Address> nodes{};

    // With `prefers_names`, announced host names replace the addresses. Errors: Corrupt.
    static Result<NodeList> parse(std::string_view text, const port::Address& asked,
                                  bool prefers_names);
};

class Shards {
public:
    static Result<Shards> of(Source named);

    bool is_cluster() const { return named_.is_of_cluster(); }
    std::string name() const { return named_.name(); }
    size_t size() const { return list_.shards.size(); }
    const Shard& operator[](size_t index) const { return list_.shards[index]; }
    size_t index_of(std::string_view key) const;
    Source& primary(size_t index) { return source_at(list_.shards[index].primary); }
    // Names the division of the slots, whichever nodes serve them.
    std::string division() const;
    std::string epochs() const;

    // Finds the present primaries. Fails with kSlotsMoved if the division is not the same any more.
    Result<> refresh();
    // Returns a copy with its own connections.
    Shards twin() const { return {named_.at(named_.address()), list_}; }

private:
    Shards(Source named, NodeList list) : named_(std::move(named)), list_(std::move(list)) {}
    Source& source_at(const port::Address& address);
    Result<NodeList> list_at(const port::Address& address);
    Result<NodeList> agreed_list();

    Source named_;
    NodeList list_;
    std::map<port::Address, Source> sources_;
};

}  // namespace asterias::app::follow
