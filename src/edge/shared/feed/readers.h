// edge/shared/feed/readers.h: the readers of the feed that a gateway keeps between two requests.
// A client that comes back with its last cursor finds its reader, which has collected the events
// since. So a long poll costs the leader nothing, and works without a history.
#pragma once

#include <list>
#include <map>
#include <memory>

#include "edge/shared/context.h"
#include "service/feed/reader.h"

namespace asterias::edge {

struct FeedRequest {
    feed::Selection selection;
    uint16_t database = 0;
    std::string cursor{};  // empty: from now on
    auto operator<=>(const FeedRequest&) const = default;
};

class Readers {
public:
    explicit Readers(Context& gateway) : gateway_(gateway), timer_(gateway.shard) {}

    // The error is for the client.
    std::expected<std::unique_ptr<feed::Reader>, std::string> open(const FeedRequest& request);
    // Keeps the reader for this request, which has its present cursor.
    void keep(FeedRequest request, std::unique_ptr<feed::Reader> reader);

    std::string cursor_of(const feed::Reader& reader) const;
    // Requires: the reader has a next event. Returns it as a map.
    kv::Reply take_event(feed::Reader& reader) const;
    static std::string_view error_of(feed::Gap gap);

private:
    struct Kept {
        FeedRequest request;
        std::unique_ptr<feed::Reader> reader;
        Instant until;
        std::multimap<FeedRequest, std::list<Kept>::iterator>::iterator indexed{};
    };
    std::string cluster() const { return gateway_.about.cluster + gateway_.about.incarnation; }
    void forget_old();

    Context& gateway_;
    std::list<Kept> kept_;  // the oldest first
    std::multimap<FeedRequest, std::list<Kept>::iterator> index_;
    size_t kept_bytes_ = 0;
    Timer timer_;
};

}  // namespace asterias::edge
