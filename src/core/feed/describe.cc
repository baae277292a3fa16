#include "core/feed/describe.h"

#include <algorithm>
#include <map>
#include <numeric>

#include "wire/writer.h"

namespace asterias::feed {
namespace {

bool is_data(const kv::Write& write) {
    return write.key[0] == static_cast<uint8_t>(kv::Space::Data);
}

Event event_of(const Bytes& engine_key, Cause cause) {
    Event event;
    event.family = cause.family;
    event.database = kv::database_of(engine_key);
    event.cause = Bytes::literal(cause.name);
    event.key = engine_key.suffix(kv::kDataPrefixBytes);
    return event;
}

Event flush_of(const kv::Write& range) {
    Event event;
    event.change = Change::Flush;
    event.database =
        range.key.size() == kv::kDataPrefixBytes ? kv::database_of(range.key) : kAllDatabases;
    event.cause = Bytes::literal("flush");
    return event;
}

void add_result(Event& event, const Bytes& stored) {
    event.change = stored.empty() ? Change::Delete : Change::Put;
    if (stored.empty()) return;
    auto record = kv::decode_record(stored);
    if (!record) return;
    event.type = record->type;
    event.expiry_ms = record->expiry_ms;
    if (record->type == kv::Type::String && !record->in_pieces &&
        record->value.size() <= kValueBytesMax)
        event.value = std::move(record->value);
}

// The records that a command has put into the ordered space, or nothing if they are long.
std::optional<Bytes> ordered_records(const std::vector<kv::Write>& writes) {
    wire::Writer out;
    for (const kv::Write& write : writes) {
        if (write.key[0] != static_cast<uint8_t>(kv::Space::Order)) continue;
        if (write.record.empty() || out.size() + write.record.size() + 2 > kValueBytesMax)
            return std::nullopt;
        out.bytes(write.record);
    }
    return out.size() > 0 ? std::optional(out.take()) : std::nullopt;
}

// The record that kv::ring() has put before it deleted its notification key.
std::optional<Bytes> news_in(const Bytes& stored) {
    const auto record = kv::decode_record(stored);
    if (!record || record->type != kv::Type::Internal || record->value.size() > kValueBytesMax)
        return std::nullopt;
    return record->value.suffix(1);
}

// The last two writes of a key, and the event that reports them.
struct Written {
    const kv::Write *write = nullptr, *earlier = nullptr;
    bool noticed = false;
    std::optional<size_t> event;
};

// The cause of SET with a deadline is "set", although "expire" follows.
void add_notices(const std::vector<kv::Notice>& notices,
                 std::map<std::string_view, Written>& written, Events& events) {
    for (const kv::Notice& notice : notices) {
        const auto found = written.find(notice.key.view());
        if (found != written.end()) {
            Written& key = found->second;
            key.noticed = true;
            if (!notice.name.empty() && (!key.event || notice.name != "expire"))
                key.event = events.size();
        }
        if (!notice.name.empty())
            events.push_back(event_of(notice.key, {notice.name, notice.family}));
    }
}

void bound(Events& events) {
    if (bytes_of(events) <= kCommandEventsBytesMax) return;
    for (Event& event : events)
        event.value.reset();
    if (bytes_of(events) <= kCommandEventsBytesMax) return;
    std::erase_if(events, [](const Event& event) { return event.change == Change::Step; });
    if (bytes_of(events) <= kCommandEventsBytesMax) return;
    events.assign(1, {});
    events[0].change = Change::Overflow;
    events[0].database = kAllDatabases;
}

}  // namespace

Events describe(const std::vector<kv::Write>& writes, const std::vector<kv::Notice>& notices,
                Cause otherwise) {
    Events events;
    std::map<std::string_view, Written> written;
    for (const kv::Write& write : writes) {
        if (!is_data(write)) continue;
        if (write.until.empty()) {
            Written& key = written[write.key.view()];
            key.earlier = std::exchange(key.write, &write);
        } else {
            events.push_back(flush_of(write));
        }
    }
    add_notices(notices, written, events);
    for (auto& [name, key] : written) {
        if (!key.noticed) {
            key.event = events.size();
            events.push_back(event_of(key.write->key, otherwise));
        }
        if (!key.event) continue;
        Event& event = events[*key.event];
        add_result(event, key.write->record);
        // A facet keeps its log there, so its listeners need not read what is new.
        if (event.type == kv::Type::Internal) event.value = ordered_records(writes);
        if (key.earlier && !key.earlier->record.empty() && event.change == Change::Delete)
            event.value = news_in(key.earlier->record);
    }
    bound(events);
    return events;
}

size_t bytes_of(const Events& events) {
    return std::transform_reduce(events.begin(), events.end(), size_t{0}, std::plus(),
                                 std::mem_fn(&Event::bytes));
}

}  // namespace asterias::feed
