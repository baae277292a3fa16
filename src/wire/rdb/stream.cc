#include "wire/rdb/stream.h"

#include <algorithm>
#include <bit>
#include <set>
#include <utility>

#include "base/ascii.h"
#include "base/check.h"
#include "wire/rdb/output.h"
#include "wire/reader.h"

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

// As Redis fills a node by default.
constexpr uint64_t kNodeEntriesMost = 100, kNodeBytesMost = 4096;

void append_little(std::string& out, uint64_t number, int bytes) {
    for (int i = 0; i < bytes; ++i)
        out.push_back(static_cast<char>(number >> 8 * i));
}

// An item of a listpack ends with its size, which is read backwards.
void end_item(std::string& out, size_t begin) {
    const uint64_t size = out.size() - begin;
    int bytes = size <= 127 ? 1 : 2;
    while (bytes > 1 && bytes < 5 && size >= (uint64_t{1} << 7 * bytes) - 1)
        ++bytes;
    for (int i = bytes - 1; i >= 0; --i)
        out.push_back(static_cast<char>((size >> 7 * i & 0x7f) | (i == bytes - 1 ? 0 : 0x80)));
}

void append_number(std::string& out, uint64_t bits) {
    const size_t begin = out.size();
    const auto number = static_cast<int64_t>(bits);
    if (bits < 0x80) {
        out.push_back(static_cast<char>(bits));
    } else if (std::in_range<int16_t>(number)) {
        append_little(out, bits << 8 | 0xf1, 3);
    } else {
        out.push_back('\xf4');
        append_little(out, bits, 8);
    }
    end_item(out, begin);
}

void append_text(std::string& out, std::string_view text) {
    const size_t begin = out.size();
    const uint64_t size = text.size();
    if (size < 64)
        append_little(out, 0x80 | size, 1);
    else if (size < 4096)
        append_little(out, (0xe0 | size >> 8) | size << 8, 2);
    else
        append_little(out, size << 8 | 0xf0, 5);
    out.append(text);
    end_item(out, begin);
}

void write_counted_id(wire::Writer& out, StreamId id) {
    write_length(out, id.ms);
    write_length(out, id.sequence);
}

}  // namespace

// Reads a stream. A node is a listpack:
//
//     {live entries}{deleted entries}{number of fields}{field}...{0}
//     for each entry: {flags}{ms - first ms}{sequence - first sequence}
//                     {value}... or {number of fields}{{field}{value}}...
//                     {number of the items of this entry}

void read_stream(Input& in, Encoding encoding, const Visitor& visit) {
    StreamReader(in, encoding, visit).read();
}

// Writes a stream. stream.cc shows the layout of a node.

void write_raw_id(wire::Writer& out, StreamId id) {
    out.u64(std::byteswap(id.ms)).u64(std::byteswap(id.sequence));
}

void write_stream_head(wire::Writer& out, const StreamPart& head, uint64_t length, StreamId first,
                       uint64_t groups) {
    write_length(out, length);
    write_counted_id(out, head.id);
    write_counted_id(out, first);
    write_counted_id(out, head.max_deleted);
    write_length(out, std::max(head.count, length));
    write_length(out, groups);
}

void write_stream_group(wire::Writer& out, std::string_view name, const StreamPart& position,
                        uint64_t pending) {
    write_string(out, name);
    write_counted_id(out, position.id);
    write_length(out, position.count);
    write_length(out, pending);
}

void write_stream_pending(wire::Writer& out, const StreamPart& pending) {
    write_raw_id(out, pending.id);
    out.u64(static_cast<uint64_t>(pending.time_ms));
    write_length(out, pending.count);
}

void write_stream_consumer(wire::Writer& out, std::string_view name, int64_t seen_ms,
                           uint64_t pending) {
    write_string(out, name);
    out.u64(static_cast<uint64_t>(seen_ms));
    write_length(out, pending);
}

void StreamWriter::end_node(wire::Writer& out) {
    if (node_.size > 0) write_node(out);
    node_ = {};
}

void StreamWriter::add(wire::Writer& out, const Element& element) {
    using Kind = StreamPart::Kind;
    const StreamPart& part = element.stream;
    content_bytes_ += element.name.size() + element.value.size() + sizeof(StreamId);
    if (part.kind == Kind::Entry) return add_entry(out, part.id, element.value);
    if (part.kind == Kind::Head) head_ = part;
    if (part.kind == Kind::Group) groups_.push_back({std::string(element.name), part});
    if (part.kind < Kind::Consumer) return;
    CHECK(!groups_.empty(), "a consumer follows its group");
    if (part.kind == Kind::Consumer) consumer_ = element.name;
    Consumer& consumer = groups_.back().consumers[consumer_];
    if (part.kind == Kind::Pending) {
        consumer.pending.push_back(part);
        content_bytes_ += consumer_.size() + sizeof(StreamId);
    } else {
        consumer.seen_ms = std::max(consumer.seen_ms, part.time_ms);
    }
}

void StreamWriter::add_entry(wire::Writer& out, StreamId id, std::string_view packed) {
    if (node_.size == kNodeEntriesMost || node_.entries.size() + packed.size() >= kNodeBytesMost)
        end_node(out);
    std::vector<std::string> fields;
    std::vector<Bytes> values;
    for (wire::Reader in(Bytes::literal(packed)); !in.at_end();) {
        fields.push_back(in.bytes().str());
        values.push_back(in.bytes());
    }
    if (node_.size++ == 0) {
        node_.first = id;
        node_.fields = fields;
        ++nodes_;
    }
    const bool shares_fields = fields == node_.fields;
    std::string& items = node_.entries;
    append_number(items, shares_fields ? 2 : 0);
    append_number(items, id.ms - node_.first.ms);
    append_number(items, id.sequence - node_.first.sequence);
    if (!shares_fields) append_number(items, fields.size());
    for (size_t i = 0; i < fields.size(); ++i) {
        if (!shares_fields) append_text(items, fields[i]);
        append_text(items, values[i].view());
    }
    const uint64_t count = shares_fields ? fields.size() + 3 : 2 * fields.size() + 4;
    append_number(items, count);
    node_.items += count + 1;
    if (length_++ == 0) first_ = id;
    last_ = id;
}

void StreamWriter::write_node(wire::Writer& out) const {
    constexpr size_t kFrameBytes = 7;  // of a listpack: its size, its number of items, its end
    std::string head;
    append_number(head, node_.size);
    append_number(head, 0);
    append_number(head, node_.fields.size());
    for (const std::string& field : node_.fields)
        append_text(head, field);
    append_number(head, 0);
    const size_t bytes = kFrameBytes + head.size() + node_.entries.size();
    const uint64_t items = node_.items + node_.fields.size() + 4;
    write_length(out, sizeof(StreamId));
    write_raw_id(out, node_.first);
    write_length(out, bytes);
    out.u32(static_cast<uint32_t>(bytes))
        .u16(static_cast<uint16_t>(std::min<uint64_t>(items, UINT16_MAX)));
    out.raw(head).raw(node_.entries).u8(0xff);
}

void StreamWriter::write_group(wire::Writer& out, const Group& group) {
    std::vector<const StreamPart*> pending;
    for (const auto& [name, consumer] : group.consumers)
        for (const StreamPart& part : consumer.pending)
            pending.push_back(&part);
    std::ranges::sort(pending, {}, &StreamPart::id);
    write_stream_group(out, group.name, group.position, pending.size());
    for (const StreamPart* part : pending)
        write_stream_pending(out, *part);
    write_length(out, group.consumers.size());
    for (const auto& [name, consumer] : group.consumers) {
        write_stream_consumer(out, name, consumer.seen_ms, consumer.pending.size());
        for (const StreamPart& part : consumer.pending)
            write_raw_id(out, part.id);
    }
}

void StreamWriter::finish(wire::Writer& out) const {
    if (node_.size > 0) write_node(out);
    StreamPart head = head_.value_or(StreamPart{});
    head.id = std::max(head.id, last_);
    write_stream_head(out, head, length_, first_, groups_.size());
    for (const Group& group : groups_)
        write_group(out, group);
}

}  // namespace asterias::rdb
