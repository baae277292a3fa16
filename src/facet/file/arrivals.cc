#include "facet/file/arrivals.h"

#include <ranges>
#include <set>

#include "wire/json/writer.h"

namespace asterias::file {
namespace {

std::string arrival_key(const Outbox& outbox, uint64_t number) {
    return key_of(Table::Arrival, outbox.id, number);
}

Bytes message_of(const Bucket& bucket, const Entry& entry, int64_t now_ms) {
    json::Object message;
    message.add("bucket", bucket.name).add("key", json::Data{entry.key}).add("bytes", entry.bytes);
    message.add("etag", entry.etag).add("version", std::to_string(entry.version));
    message.add("time_ms", now_ms);
    return Bytes::copy(message.text());
}

// Jobs write unfinished output into such folders, and rename it when they have succeeded.
bool is_in_draft_folder(std::string_view key) {
    const std::string_view folders = key.substr(0, key.rfind('/') + 1);
    for (const auto part : std::views::split(folders, '/'))
        if (const std::string_view name(part.begin(), part.end());
            name == "_temporary" || name.starts_with("_temporary-") ||
            name.starts_with(".spark-staging-"))
            return true;
    return false;
}

}  // namespace

void announce(Store& store, const Bucket& bucket, const Entry& entry) {
    const bool marks_folder = entry.key.ends_with('/') && entry.bytes == 0;
    if (bucket.arrivals.empty() || marks_folder || is_in_draft_folder(entry.key)) return;
    std::set<std::string_view> queues;
    for (const ArrivalRule& rule : bucket.arrivals)
        if (entry.key.starts_with(rule.prefix) && queues.insert(rule.queue).second)
            add_to_outbox(store, rule.queue, message_of(bucket, entry, store.now_ms()));
}

void add_to_outbox(Store& store, const std::string& name, Bytes message) {
    const std::string key = key_of(Table::Outbox, name);
    auto outbox = store.get_as<Outbox>(key);
    if (!outbox) {
        outbox = Outbox{name, store.new_id()};
        store.notify_collector();
    }
    store.put_as(arrival_key(*outbox, outbox->end++), Arrival{store.now_ms(), std::move(message)});
    store.put_as(key, *outbox);
    ++store.head.totals.arrivals;
}

kv::Reply take_arrivals(Store& store, const TakeArrivals& call) {
    const std::string key = key_of(Table::Outbox, call.outbox.queue);
    auto outbox = store.get_as<Outbox>(key);
    if (!outbox || outbox->id != call.outbox.id || outbox->first != call.outbox.first ||
        call.count > std::min<uint64_t>(outbox->end - outbox->first, kArrivalsPage))
        return kv::Reply::error("CONFLICT these arrivals are in their queue already");
    for (uint64_t i = 0; i < call.count; ++i)
        store.remove(arrival_key(*outbox, outbox->first++));
    store.head.totals.arrivals -= call.count;
    outbox->first == outbox->end ? store.remove(key) : store.put_as(key, *outbox);
    return kv::Reply::bulk(members::encode(Nothing()));
}

std::vector<Outbox> outboxes(Store& store, const std::string& after, size_t count) {
    std::vector<Outbox> found;
    if (store.head.totals.arrivals == 0) return found;
    for (const kv::Pair& pair :
         store.with_prefix(key_of(Table::Outbox), count, key_of(Table::Outbox, after) + '\0'))
        found.push_back(members::decode<Outbox>(pair.value).value());
    return found;
}

Arrival arrival_in(Store& store, const Outbox& outbox, uint64_t number) {
    return store.get_as<Arrival>(arrival_key(outbox, number)).value();
}

}  // namespace asterias::file
