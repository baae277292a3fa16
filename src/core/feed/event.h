// core/feed/event.h: one change of a key, as waits, client caches, keyspace notifications and the
// feed receive it (docs/internals/formats/feed.md).
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/store/record.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::feed {

// The place of an event in the log of its group. All replicas agree on it.
struct Position {
    LogIndex entry;
    uint64_t ordinal = 0;  // among the events of the entry
    auto operator<=>(const Position&) const = default;

    static Position behind(LogIndex last) { return {last.next(), 0}; }
    Position next() const { return {entry, ordinal + 1}; }
};

// What a command has left of a key. Only one event of a command and key is Put or Delete.
enum class Change : uint8_t {
    Step = 0,  // a step on the way there, which only keyspace notifications show
    Put = 1,
    Delete = 2,
    Flush = 3,     // all keys of a database are gone
    Overflow = 4,  // the command changed too many keys to name them
    Moved = 5,     // the keys with the prefix in `key` go to a keyspace of their own
};

// The connection that sent a command. All parts are 0 for the leader's own commands.
struct Author {
    NodeId node;
    ShardId shard;
    uint64_t stream = 0;  // as in replica::Forwarded
    bool operator==(const Author&) const = default;
};

inline constexpr uint16_t kAllDatabases = UINT16_MAX;

struct Event {
    Position at;
    uint16_t command = 0;  // among the commands of the entry
    Change change = Change::Step;
    char family = 0;  // the letter of notify-keyspace-events, or 0 if Redis has no such event
    kv::Type type = kv::Type::String;  // of a Put
    uint16_t database = 0;
    int64_t expiry_ms = 0;  // of a Put, or 0 for never
    Author author;
    Bytes cause;  // Redis' name of the event, such as "set", "lpop" or "expired"
    Bytes key;
    std::optional<Bytes> value;  // of a Put of a short string
    bool operator==(const Event&) const = default;

    // The same for all events of a transaction or script, and rising in the order of the log.
    kv::Revision revision() const { return kv::revision_of(at.entry, command); }
    bool names_key() const { return change < Change::Flush; }
    // No less than write_event() writes.
    size_t bytes() const { return 80 + cause.size() + key.size() + (value ? value->size() : 0); }
    // A copy that does not keep a large frame or entry in memory.
    Event compact() const;
};
using Events = std::vector<Event>;

void write_position(wire::Writer& out, Position position);
void write_event(wire::Writer& out, const Event& event);
// The reader turns failed on bad bytes.
Position read_position(wire::Reader& in);
Event read_event(wire::Reader& in);
// Reads to the end of the reader.
Events read_events(wire::Reader& in);

// Which keys a subscriber wants, in whichever database they are.
struct Filter {
    enum class Kind : uint8_t {
        Key = 1,
        Prefix = 2,
        Names = 3,  // all keys, without values; `text` is empty
    };
    Kind kind = Kind::Names;
    Bytes text{};
    auto operator<=>(const Filter&) const = default;

    bool matches(const Event& event) const {
        if (!event.names_key()) return true;
        return kind == Kind::Key ? event.key == text : event.key.view().starts_with(text.view());
    }
};

// A value for each of many filters. To find those that match an event takes one look-up for the
// key, and one for each length of prefix that is in use.
template <typename Value>
class FilterMap {
public:
    bool empty() const { return values_.empty(); }
    auto begin() { return values_.begin(); }
    auto end() { return values_.end(); }

    Value* find(const Filter& filter) {
        const auto found = values_.find(filter);
        return found == values_.end() ? nullptr : &found->second;
    }
    Value& operator[](const Filter& filter) {
        if (Value* known = find(filter)) return *known;
        if (filter.kind == Filter::Kind::Prefix) ++lengths_[filter.text.size()];
        return values_[{filter.kind, filter.text.compact()}];
    }
    void erase(const Filter& filter) {
        const bool counted = filter.kind == Filter::Kind::Prefix;
        const size_t length = filter.text.size();
        if (values_.erase(filter) && counted && --lengths_[length] == 0) lengths_.erase(length);
    }

    // Calls `visit(filter, value)`, which must not change this map.
    template <typename Visit>
    void for_each_match(const Event& event, Visit visit) {
        if (!event.names_key()) {
            for (auto& [filter, value] : values_)
                visit(filter, value);
            return;
        }
        const auto look_up = [&](Filter::Kind kind, size_t length) {
            const auto found =
                values_.find({kind, Bytes::literal(event.key.view().substr(0, length))});
            if (found != values_.end()) visit(found->first, found->second);
        };
        look_up(Filter::Kind::Key, event.key.size());
        for (const auto& [length, count] : lengths_) {
            if (length > event.key.size()) break;
            look_up(Filter::Kind::Prefix, length);
        }
        look_up(Filter::Kind::Names, 0);
    }

private:
    std::map<Filter, Value> values_;
    std::map<size_t, size_t> lengths_;  // how many prefixes have each length
};

}  // namespace asterias::feed
