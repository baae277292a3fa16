// edge/mqtt/waiting_room.h: the live messages that wait for the stored messages of one subscriber
// (docs/internals/adr/0075-order-of-mqtt.md).
// 1. A live message waits until the inbox is sent up to the stamp of its origin.
// 2. It leaves before a stored message that its sender has published later.
// 3. The messages of one sender leave in their order, and so do all that leave together.
// 4. If rule 2 sends a message while retained messages are due, the retained message of its topic
//    is outdated, and must not follow.
// Threading: a value.
#pragma once

#include <map>
#include <set>

#include "facet/mqtt/calls.h"

namespace asterias::edge_mqtt {

class WaitingRoom {
public:
    struct Live {
        mqtt::Message message;
        mqtt::Manner manner;
        mqtt::Origin origin;
        Instant since{};
    };

    bool lets_pass(const mqtt::Origin& origin) const {
        return origin.barrier() <= sent_through_ && (all_.empty() || !has_from(origin.session));
    }
    // Returns true if the inbox must be read again, because no read so far covers the barrier.
    bool add(Live live);
    void note_sent_through(uint64_t stamp) { sent_through_ = std::max(sent_through_, stamp); }
    // Requires: no retained message is due.
    std::vector<Live> take_ready();
    std::vector<Live> take_before(const mqtt::Origin& stored, bool are_retained_due);
    bool is_outdated(std::string_view topic) const { return outdated_.contains(topic); }
    void forget_outdated();

    size_t bytes() const { return bytes_; }

private:
    using Index = std::set<std::pair<uint64_t, uint64_t>>;  // a key, and a place in `all_`

    bool has_from(uint64_t sender) const;
    Live take(uint64_t place);

    std::map<uint64_t, Live> all_;  // in the order of arrival
    Index by_barrier_, by_sender_;
    std::set<std::string, std::less<>> outdated_;
    uint64_t last_place_ = 0, sent_through_ = 0, highest_barrier_ = 0;
    size_t bytes_ = 0;
};

}  // namespace asterias::edge_mqtt
