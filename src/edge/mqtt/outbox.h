// edge/mqtt/outbox.h: the stored messages that one connection has sent, until they are
// acknowledged.
// 1. The packet id follows from the number of the entry, so every node repeats a message under the
//    same id, and sending needs no commit.
// 2. If a much older entry still has that id, the new entry borrows a free one. A later connection
//    may repeat it under another id. An entry that must arrive exactly once waits instead.
// 3. An old entry keeps its id until the store has removed it. Otherwise a later connection could
//    repeat its PUBREL, which the client would apply to the newer message.
// Threading: a value.
#pragma once

#include <map>
#include <optional>

#include "proto/mqtt/packet.h"

namespace asterias::edge_mqtt {

class Outbox {
public:
    // How many entries may follow.
    uint64_t room(size_t in_flight_max) const {
        return is_stalled() ? 0 : in_flight_max - awaited_.size();
    }
    // Returns the id for the entry `next`, or nothing if that entry has to wait.
    std::optional<uint16_t> choose_id(bool may_borrow) {
        uint16_t id = own_id(next);
        while (may_borrow && is_taken(id))
            id = static_cast<uint16_t>(id > 1 ? id - 1 : kIds);
        has_to_wait_ = is_taken(id);
        return has_to_wait_ ? std::nullopt : std::optional(id);
    }
    bool is_stalled() const { return has_to_wait_ && is_taken(own_id(next)); }
    // Requires: the entry is awaited.
    uint16_t id_of(uint64_t number) const {
        auto found = awaited_.find(own_id(number));
        if (found == awaited_.end() || found->second.number != number)
            for (found = awaited_.begin(); found->second.number != number;)
                ++found;
        return found->first;
    }
    // With PubRel, it is the server's turn.
    void await(uint16_t id, uint64_t number, mqtt::Type type) { awaited_[id] = {number, type}; }
    // Forgets the entry that awaits this packet, and returns its number.
    std::optional<uint64_t> take(mqtt::Type type, uint16_t id) {
        const auto found = awaited_.find(id);
        if (found == awaited_.end() || found->second.type != type) return std::nullopt;
        const uint64_t number = awaited_.extract(found).mapped().number;
        if (next - number > kIds / 2) settling_[id] = number;
        return number;
    }
    void on_settled(uint64_t first, uint64_t count) {
        std::erase_if(settling_, [=](const auto& one) { return one.second - first < count; });
    }

    uint64_t next = 0;     // the first entry that was not fetched
    bool has_more = true;  // the store may have that entry

private:
    static constexpr uint64_t kIds = 65'535;
    struct Awaited {
        uint64_t number;
        mqtt::Type type;
    };

    static uint16_t own_id(uint64_t number) { return static_cast<uint16_t>(number % kIds + 1); }
    bool is_taken(uint16_t id) const { return awaited_.contains(id) || settling_.contains(id); }

    bool has_to_wait_ = false;
    std::map<uint16_t, Awaited> awaited_;
    std::map<uint16_t, uint64_t> settling_;
};

}  // namespace asterias::edge_mqtt
