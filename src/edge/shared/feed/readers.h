// edge/shared/feed/readers.h: what the readers of the feed share, at all doors of a gateway: their
// tails, the form of an event, and the turns in which they are served.
//
// Without a history, a reader can go on only from the tail that it has read before, and its next
// connection may come to any shard. So all readers of a selection are on one shard, its keeper.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "edge/shared/context.h"
#include "service/feed/reader.h"

namespace asterias::edge {

// The replies of ASTERIAS.FEED, for the workers that pass its events on to a queue or a topic.
// Threading: pure functions.

inline constexpr std::string_view kForeignCursor =
    "ERR this is no cursor of the feed of this cluster; copy it whole, or leave it out to "
    "begin now";

// Returns the event as JSON, without its cursor.
std::string json_of_event(const kv::Reply& event);
// Returns why a stored cursor cannot resume, or nothing if the reply is a page or another error.
std::optional<std::string> reason_of_gap(const kv::Reply& reply);
std::string json_of_gap(std::string_view reason);

struct FeedRequest {
    feed::Selection selection;
    uint16_t database = 0;
    std::string cursor{};  // empty: from now on
};

class Readers {
public:
    // What this shard reads for a client of another one.
    class Guest {
    public:
        virtual ~Guest() = default;
    };

    explicit Readers(Context& gateway);

    ShardId keeper_of(const feed::Selection& selection) const;
    // A key of `guests` that no shard has used.
    uint64_t new_guest_id() { return ++guest_ids_ << 8 | gateway_.shard.id().value; }
    template <typename Kind>
    Kind* guest(uint64_t id) const {
        const auto found = guests.find(id);
        return found == guests.end() ? nullptr : static_cast<Kind*>(found->second.get());
    }
    // Destroys a guest of another shard.
    void dismiss(ShardId keeper, uint64_t id) const;

    // The error is for the client.
    std::expected<std::unique_ptr<feed::Reader>, std::string> open(const FeedRequest& request);
    // Calls `serve` soon, never inside this call. It returns the bytes of the events that it has
    // made. One turn of the event loop serves only so many, however many readers have news.
    void take_turn(std::function<size_t()> serve);

    std::string cursor_of(const feed::Reader& reader) const;
    // Requires: the reader has a next event. Returns it as a map.
    kv::Reply take_event(feed::Reader& reader) const;
    static std::string_view error_of(feed::Gap gap);

private:
    std::string cluster() const { return gateway_.about.cluster + gateway_.about.incarnation; }
    void expire_later();
    void serve_some();

    Context& gateway_;
    std::optional<feed::Tails> tails_;
    std::deque<std::function<size_t()>> turns_;
    Timer expiry_, serving_;
    uint64_t guest_ids_ = 0;

public:
    std::map<uint64_t, std::unique_ptr<Guest>> guests;  // last: they use the tails
};

}  // namespace asterias::edge
