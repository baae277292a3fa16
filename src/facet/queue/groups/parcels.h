// facet/queue/groups/parcels.h: what the owner and the other groups send each other (places.h).
// 1. A command stores a parcel in its group's outbox, together with the change that causes it.
//    Parcels travel only between the owner and another group.
// 2. Parcels have rising numbers, and the receiver stores the last number that it has applied. So
//    each parcel takes effect once and in order, even if several gateways carry it.
// 3. The sender keeps a parcel until Call::Forget, which commits in one transaction with an empty
//    Call::Deliver at the receiver. So a backup has the parcel, or its effect, or both.
#pragma once

#include "facet/queue/groups/places.h"
#include "facet/queue/settings.h"

namespace asterias::queue {

// Names the notification that a group sends when it has stored a parcel.
inline constexpr std::string_view kMailNotification = kv::kNotificationOfNodes;

// How a message enters a queue.
struct Arrival {
    uint64_t ttl_ms = kNone, delay_ms = 0;
    bool has_any_priority = false;
    Bytes dedup{};
    WIRE_FIELDS(ttl_ms, delay_ms, has_any_priority, dedup)
};

struct Parcel {
    enum class Kind : uint8_t {
        // From the owner:
        Define,    // creates the queue, or replaces its definition
        Drop,      // deletes the queue; no further parcel names it
        Arrive,    // adds the message to the queue
        Unrouted,  // returns a dead letter that has to wait for a route
        Dropped,   // reports a dead letter that had no route
        // To the owner:
        Gone,     // the queue was deleted
        Bury,     // the message is a dead letter of the queue
        Revive,   // the dead letter leaves the queue for the one that it came from
        Missing,  // returns an Arrive whose queue the group has lost
    };
    Kind kind = Kind::Define;
    uint64_t queue = 0;
    std::optional<Message> message{};
    Arrival arrival{};
    Reason reason = Reason::Rejected;
    DeadLetters otherwise = DeadLetters::Nowhere;
    uint64_t pause_ms = 0;
    Bytes definition{};
    uint64_t number = 0;

    WIRE_FIELDS(kind, queue, message, arrival, reason, otherwise, pause_ms, definition, number)
};

// The argument of Call::Collect, which returns Mail, and of Call::Forget.
struct Position {
    Group peer = kOwner;
    // Call::Collect returns the parcels after this number, and none if it is kNone.
    uint64_t number = kNone;
    WIRE_FIELDS(peer, number)
};

struct Mail {
    uint64_t applied = 0;          // the last parcel that this group has received from the peer
    uint64_t posted = 0;           // the last parcel that this group has stored for the peer
    std::vector<Group> waiting{};  // all peers for which this group keeps parcels
    std::vector<Bytes> parcels{};
    WIRE_FIELDS(applied, posted, waiting, parcels)
};

// The argument of Call::Deliver. Its reply is the number of the last parcel that has been applied.
struct Delivery {
    Group from = kOwner, to = kOwner;
    uint64_t after = 0;  // the call fails unless the parcels up to this one have been applied
    std::vector<Bytes> parcels{};
    WIRE_FIELDS(from, to, after, parcels)
};

}  // namespace asterias::queue
