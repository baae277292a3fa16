#include "edge/shared/feed/readers.h"

#include "core/store/evaluation.h"
#include "edge/shared/request.h"

namespace asterias::edge {
namespace {

constexpr Duration kKeptTime = seconds(30);
constexpr size_t kKeptBytesMax = 32 * 1024 * 1024;  // feed-kept-bytes-max

// Without its unread events, which the channel counts.
size_t kept_bytes_of(const FeedRequest& request) {
    return 1024 + request.selection.filter.text.size() + 32 * request.cursor.size();
}

std::string_view word_of(feed::Change change) {
    if (change == feed::Change::Put) return "put";
    return change == feed::Change::Delete ? "delete" : "flush";
}

}  // namespace

std::expected<std::unique_ptr<feed::Reader>, std::string> Readers::open(
    const FeedRequest& request) {
    feed::Channel* channel = gateway_.about.feed;
    if (!channel || !channel->is_released()) return std::unexpected(std::string(kv::kNotReleased));
    if (const auto found = index_.find(request); found != index_.end()) {
        auto reader = std::move(found->second->reader);
        kept_bytes_ -= kept_bytes_of(request);
        kept_.erase(found->second);
        index_.erase(found);
        return reader;
    }
    const auto cursor = feed::cursor_of(request.cursor, cluster());
    if (!cursor && !request.cursor.empty())
        return std::unexpected(
            "ERR this is no cursor of the feed of this cluster; copy it whole, or leave it out to "
            "begin now");
    auto reader =
        std::make_unique<feed::Reader>(*channel, request.selection, request.database, cursor);
    if (reader->has_keyspaces() || cursor) return reader;
    return std::unexpected("ERR there is no such keyspace; asterias keyspace list shows them");
}

void Readers::keep(FeedRequest request, std::unique_ptr<feed::Reader> reader) {
    reader->on_news = nullptr;
    request.selection = reader->selection();
    kept_bytes_ += kept_bytes_of(request);
    kept_.push_back({request, std::move(reader), gateway_.now() + kKeptTime});
    kept_.back().indexed = index_.emplace(std::move(request), std::prev(kept_.end()));
    forget_old();
}

void Readers::forget_old() {
    for (; !kept_.empty() && (kept_bytes_ > kKeptBytesMax || kept_.front().until <= gateway_.now());
         kept_.pop_front()) {
        kept_bytes_ -= kept_bytes_of(kept_.front().request);
        index_.erase(kept_.front().indexed);
    }
    if (!kept_.empty() && !timer_.running()) timer_.start(seconds(1), [this] { forget_old(); });
}

std::string Readers::cursor_of(const feed::Reader& reader) const {
    return feed::text_of(reader.cursor(), cluster());
}

kv::Reply Readers::take_event(feed::Reader& reader) const {
    auto [keyspace, event] = reader.next();
    kv::Reply map = kv::Reply::list(kv::Reply::Kind::Map);
    const auto add = [&map](std::string_view name, kv::Reply value) {
        map.items.push_back(kv::Reply::bulk(Bytes::literal(name)));
        map.items.push_back(std::move(value));
    };
    add("event", kv::Reply::bulk(Bytes::literal(word_of(event.change))));
    if (event.names_key()) add("key", kv::Reply::bulk(std::move(event.key)));
    add("cause", kv::Reply::bulk(std::move(event.cause)));
    if (event.change == feed::Change::Put)
        add("type", kv::Reply::bulk(Bytes::literal(kv::name_of(event.type))));
    if (event.value) add("value", kv::Reply::bulk(std::move(*event.value)));
    if (event.expiry_ms) add("expires_at_ms", kv::Reply::number(event.expiry_ms));
    add("keyspace", bulk_of(gateway_.about.feed->name_of(keyspace)));
    add("revision", bulk_of(std::to_string(event.revision().value)));
    add("cursor", bulk_of(cursor_of(reader)));
    return map;
}

std::string_view Readers::error_of(feed::Gap gap) {
    switch (gap) {
        case feed::Gap::Compacted:
            return "COMPACTED the history no longer has all changes since this cursor. Begin "
                   "without a cursor, and read the keys again. To keep more, run asterias keyspace "
                   "set NAME --history TIME --history-bytes SIZE";
        case feed::Gap::NoHistory:
            return "COMPACTED changes since this cursor were missed, and the keyspace keeps no "
                   "history. Begin without a cursor, and read the keys again. To keep one, run "
                   "asterias keyspace set NAME --history 10min";
        case feed::Gap::Moved:
            return "COMPACTED this cursor is for other keyspaces: one was created or dropped, or "
                   "the cursor belongs to another feed. Begin without a cursor, and read the keys "
                   "again";
        case feed::Gap::Overflow:
            break;
    }
    return "COMPACTED one command changed more keys than the feed can name "
           "(feed-command-bytes-max). Begin without a cursor, and read the keys again";
}

}  // namespace asterias::edge
