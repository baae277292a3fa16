// edge/mqtt/arrivals.h: finds out when the parcels that a door has sent have arrived. The door asks
// in numbered rounds, and each other door answers when it has opened all earlier parcels.
// 1. One round is under way at a time. It asks the doors that have had a parcel since the last one.
// 2. A round ends after kArrivalTime at the latest. Later rounds do not wait for a door that has
//    missed one, until that door answers again.
// Threading: one shard.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "edge/shared/lifetime.h"

namespace asterias::edge_mqtt {

class Arrivals {
public:
    class Post {
    public:
        virtual bool is_reachable(std::string_view door) const = 0;
        // The question travels behind all parcels so far.
        virtual void ask(const std::string& door, uint64_t round) = 0;

    protected:
        ~Post() = default;
    };

    Arrivals(port::Shard& shard, Post& post) : post_(post), timer_(shard) {}

    void note_parcel_for(std::string_view door);
    // The round that covers a message which is sent now.
    uint64_t next_round() const { return begun_ + 1; }
    bool has_ended(uint64_t round) const { return round <= ended_; }
    // Calls `ended` later, never inside. Requires: !has_ended(round), and round <= next_round().
    void await(uint64_t round, port::Callback ended);
    void on_answer(std::string_view door, uint64_t round);

private:
    struct Door {
        bool has_had_parcel = false, is_awaited = false, is_silent = false;
    };

    void begin_round();
    void end_round();

    Post& post_;
    std::map<std::string, Door, std::less<>> doors_;
    uint64_t begun_ = 0, ended_ = 0;
    size_t awaited_ = 0;
    std::vector<port::Callback> this_round_, next_round_;
    edge::Timer timer_;
};

}  // namespace asterias::edge_mqtt
