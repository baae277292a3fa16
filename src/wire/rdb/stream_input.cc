// Reads a stream. A node is a listpack:
//
//     {live entries}{deleted entries}{number of fields}{field}...{0}
//     for each entry: {flags}{ms - first ms}{sequence - first sequence}
//                     {value}... or {number of fields}{{field}{value}}...
//                     {number of the items of this entry}
#include <algorithm>
#include <set>

#include "base/ascii.h"
#include "wire/rdb/packed.h"
#include "wire/rdb/stream.h"

namespace asterias::rdb {
namespace {

class StreamReader {
public:
    StreamReader(Input& in, Encoding encoding, const Visitor& visit)
        : in_(in), encoding_(encoding), visit_(visit) {}

    void read() {
        in_.repeat([this] { node(); });
        head();
        in_.repeat([this] { group(); });
        if (encoding_ >= Encoding::Stream4) skip_producers();
    }

private:
    using enum StreamPart::Kind;
    struct Delivery {
        StreamPart part;
        bool is_owned = false;
    };

    void emit(const Element& element) {
        if (in_.ok() && !is_partial_ && !visit_(element))
            in_.stop({Errc::Cancelled, "the reading was ended"});
    }
    // Consistency checks are skipped once a string was left out, since the data is then incomplete.
    void require(bool condition, std::string_view otherwise) {
        if (!condition && !is_partial_) in_.damaged(otherwise);
    }
    void text(std::string& out) { is_partial_ |= !in_.string(out); }
    StreamId counted_id() { return {in_.length(), in_.length()}; }
    static StreamId raw_id(Input& in) { return {in.big(8), in.big(8)}; }

    const std::string& item(Packed& items) {
        if (!items.next(item_)) in_.damaged("an entry of a stream is incomplete");
        return item_;
    }
    uint64_t number(Packed& items) {
        const auto value = to_number<int64_t>(item(items));
        if (!value) in_.damaged("a number in a stream is invalid");
        return static_cast<uint64_t>(value.value_or(0));
    }

    void node() {
        std::string key, bytes;
        text(key);
        text(bytes);
        require(key.size() == sizeof(StreamId), "the key of a node of a stream is no id");
        if (is_partial_ || !in_.ok()) return;
        Input key_bytes{std::string_view(key)};
        const StreamId base = raw_id(key_bytes);
        Packed items(Packed::Layout::Listpack, bytes);
        const uint64_t live = number(items), deleted = number(items), before = length_;
        std::vector<std::string> fields;
        for (uint64_t left = number(items); left > 0 && in_.ok(); --left)
            fields.push_back(item(items));
        require(number(items) == 0, "the fields of a node of a stream have no end");
        for (uint64_t left = live + deleted; left > 0 && in_.ok(); --left)
            entry(items, base, fields);
        require(!items.next(item_) && items.is_whole() && length_ - before == live,
                "a node of a stream has other entries than it states");
    }

    void entry(Packed& items, StreamId base, const std::vector<std::string>& fields) {
        constexpr uint64_t kDeleted = 1, kSameFields = 2;
        const uint64_t flags = number(items);
        const StreamId id{base.ms + number(items), base.sequence + number(items)};
        const bool is_live = !(flags & kDeleted), shares_fields = flags & kSameFields;
        const uint64_t count = shares_fields ? fields.size() : number(items);
        wire::Writer packed;
        for (uint64_t i = 0; i < count && in_.ok(); ++i) {
            const std::string& field = shares_fields ? fields[i] : item(items);
            if (is_live) packed.bytes(field);
            packed.bytes(item(items));
        }
        require(number(items) == (shares_fields ? count + 3 : 2 * count + 4),
                "an entry of a stream has another size than it states");
        if (!is_live) return;
        require(count > 0, "an entry of a stream has no field");
        require(id > last_, "the ids of a stream do not ascend");
        if (length_++ == 0) first_ = id;
        last_ = id;
        emit({.value = packed.view(), .stream = {Entry, id}});
    }

    void head() {
        require(in_.length() == length_, "a stream has another length than it states");
        head_ = {.kind = Head, .id = counted_id(), .count = length_};
        if (encoding_ >= Encoding::Stream2) {
            counted_id();  // skips the id of the first entry
            head_.max_deleted = counted_id();
            head_.count = in_.length();
        }
        require(head_.id >= last_, "the last id of a stream is below that of an entry");
        require(head_.count >= length_, "a stream has more entries than were added to it");
        emit({.stream = head_});
    }

    // Before Redis 7.0, groups had no entries-read counter. It can be derived only at either end.
    uint64_t entries_up_to(StreamId id) const {
        if (length_ == 0 || id < first_) return 0;
        if (id == head_.id) return length_;
        return id == first_ ? 1 : kUnknownCount;
    }

    void group() {
        std::string name;
        text(name);
        require(groups_.insert(name).second, "a stream has a group twice");
        StreamPart position{Group, counted_id()};
        position.count = encoding_ >= Encoding::Stream2 ? in_.length() : entries_up_to(position.id);
        emit({.name = name, .stream = position});
        std::map<StreamId, Delivery> pending;
        in_.repeat([&] {
            StreamPart part{Pending, raw_id(in_)};
            part.time_ms = in_.little_signed(8);
            part.count = in_.length();
            require(pending.emplace(part.id, Delivery{part}).second, "an entry is pending twice");
        });
        std::set<std::string> consumers;
        in_.repeat([&] {
            text(name);
            require(consumers.insert(name).second, "a group has a consumer twice");
            emit({.name = name, .stream = {.kind = Consumer, .time_ms = in_.little_signed(8)}});
            if (encoding_ >= Encoding::Stream3) in_.skip(8);  // the consumer's last active time
            in_.repeat([&] { owned(pending); });
        });
        if (encoding_ >= Encoding::Stream5) given_back(pending);
        require(std::ranges::all_of(pending, [](const auto& one) { return one.second.is_owned; }),
                "a pending entry has no consumer");
    }

    void owned(std::map<StreamId, Delivery>& pending) {
        const auto found = pending.find(raw_id(in_));
        if (found == pending.end() || std::exchange(found->second.is_owned, true))
            return in_.damaged("a consumer has an entry that is not pending with it");
        emit({.stream = found->second.part});
    }

    void given_back(std::map<StreamId, Delivery>& pending) {
        uint64_t left = in_.length();
        if (left > 0) emit({.stream = {Consumer}});
        for (; left > 0 && in_.ok(); --left)
            owned(pending);
    }

    void skip_producers() {
        in_.skip_lengths(2);  // settings
        in_.repeat([this] {
            in_.skip_string();
            in_.repeat([this] {  // pairs of a producer's entry id and the stream id
                in_.skip_string();
                in_.skip_lengths(2);
            });
        });
        in_.skip_lengths(2);  // counters
    }

    Input& in_;
    const Encoding encoding_;
    const Visitor& visit_;
    bool is_partial_ = false;  // a string was too long, so nothing more is visited
    std::string item_;
    uint64_t length_ = 0;
    StreamId first_, last_;
    StreamPart head_;
    std::set<std::string> groups_;
};

}  // namespace

void read_stream(Input& in, Encoding encoding, const Visitor& visit) {
    StreamReader(in, encoding, visit).read();
}

}  // namespace asterias::rdb
