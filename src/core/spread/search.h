// core/spread/search.h: finding an item without an index. A flood asks every member within
// some hops. Random walkers ask one member after another, and return to the origin now and then to
// ask whether to go on. The contract is that of core/peer, without ticks.
#pragma once

#include <map>
#include <string_view>
#include <variant>

#include "core/peer/peer.h"

namespace asterias::spread {

struct Query {
    NodeId origin;
    uint64_t number;  // among the queries of the origin
    peer::Value item;
    uint32_t hops, hops_max;
    bool wants_all = false;  // a flood then goes on beyond a holder
    WIRE_FIELDS(origin, number, item, hops, hops_max, wants_all)
};
struct Flood {
    static constexpr std::string_view kName = "flood";
    Query query;
    WIRE_FIELDS(query)
};
struct Walk {
    static constexpr std::string_view kName = "walk";
    Query query;
    WIRE_FIELDS(query)
};
// From a walker to the origin, and back if the item is still wanted.
struct CheckBack {
    static constexpr std::string_view kName = "check back";
    Query query;
    WIRE_FIELDS(query)
};
struct Hit {
    static constexpr std::string_view kName = "hit";
    uint64_t number;
    NodeId holder;
    uint32_t hops;
    WIRE_FIELDS(number, holder, hops)
};

class Search : public peer::Sender<std::variant<Flood, Walk, CheckBack, Hit>> {
public:
    struct Walkers {
        uint32_t count = 16, hops_max = 64;
    };
    using Holds = std::function<bool(const peer::Value& item)>;
    // The numbers of its queries follow `last_number`, and must differ from those of earlier runs.
    Search(NodeId self, peer::Members neighbours, Prng prng, uint64_t last_number = 0);

    void set_neighbours(peer::Members neighbours) { neighbours_ = std::move(neighbours); }
    void offer(Holds holds) { holds_ = std::move(holds); }
    // Both return the number of the query. It is open until give_up(), or until its first hit
    // unless it wants all.
    uint64_t flood(const peer::Value& item, uint32_t hops_max, bool wants_all = false);
    uint64_t walk(const peer::Value& item, Walkers walkers);
    void give_up(uint64_t number) { open_.erase(number); }
    void receive(NodeId from, const Message& message);

    bool was_flooded(NodeId origin, uint64_t number) const;
    [[nodiscard]] std::vector<Hit> take_hits() { return std::exchange(hits_, {}); }

private:
    void on(NodeId from, Flood flood);
    void on(NodeId from, const Walk& walk);
    void on(NodeId from, const CheckBack& check);
    void on(NodeId from, const Hit& hit);
    Query open(const peer::Value& item, uint32_t hops_max, bool wants_all);
    bool answer(const Query& query);
    void step(Query query);

    peer::Members neighbours_;
    Prng prng_;
    Holds holds_;
    uint64_t last_number_;
    std::map<uint64_t, bool> open_;  // and whether it wants all
    std::vector<std::pair<NodeId, uint64_t>> recent_floods_;
    std::vector<Hit> hits_;
};

}  // namespace asterias::spread
