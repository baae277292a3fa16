#include "core/store/items.h"

#include <algorithm>

#include "core/store/request_result.h"
#include "wire/errors/kinds.h"

namespace asterias::kv {
namespace {
constexpr size_t kKeyspaceEnd = 5;  // the offset after the keyspace id in an engine key

bool is_well_formed(const Item& item) {
    if (item.key.empty() || item.value.empty()) return false;
    if (item.space == Space::Data) return item.key.size() >= 2 && decode_record(item.value);
    return item.space == Space::Requests || item.space == Space::Scripts ||
           std::ranges::count(element_spaces(), item.space);
}

bool is_loadable(const Record& record) {
    if (record.expiry_ms < 0 || record.fields_due_ms < 0) return false;
    if (record.type == Type::String && !record.in_pieces) return true;
    if (record.value.size() > kInlineRecordMost) return false;
    if (record.type == Type::Stream || record.type == Type::Internal)
        return !spread_id(record).empty();  // these types may have no elements
    if (spread_id(record).empty()) return !record.in_pieces;
    if (is_patched(record)) return !record.in_pieces;
    const uint64_t size = spread_size(record);
    return size > 0 && (!record.in_pieces || size <= kValueBytesMax);
}

// A stored reply reaches clients unchecked, and a router would follow a stored MOVED redirect.
bool is_loadable(const Reply& reply) {
    using enum Reply::Kind;
    const std::string_view text = reply.text.view();
    if (reply.kind == Status || reply.kind == Double || reply.kind == BigNumber)
        return text.find_first_of("\r\n") == std::string_view::npos;
    if (reply.kind == Error) return !errors::is(text, errors::Moved);
    const bool has_pairs = reply.kind == Map || reply.kind == Pairs || reply.kind == Named;
    if (has_pairs && reply.items.size() % 2 != 0) return false;
    return std::ranges::all_of(reply.items, [](const Reply& item) { return is_loadable(item); });
}
}  // namespace

bool is_loadable(const Item& item) {
    if (item.space == Space::Data) {
        const auto record = decode_record(item.value);
        return record && is_loadable(*record);
    }
    if (item.space != Space::Requests) return true;
    const auto result = decode_request_result(item.value);
    return result && is_loadable(result->reply);
}

void encode(wire::Writer& out, const Item& item) {
    out.u8(static_cast<uint8_t>(item.space)).bytes(item.key).bytes(item.value);
}

Result<std::vector<Item>> decode_items(const Bytes& bytes) {
    wire::Reader in(bytes);
    std::vector<Item> items;
    while (!in.at_end()) {
        items.push_back({static_cast<Space>(in.u8()), in.bytes(), in.bytes()});
        if (!in.ok() || !is_well_formed(items.back()))
            return fail(Errc::Corrupt, "item " + std::to_string(items.size()) + " is malformed");
    }
    return items;
}

const std::vector<Space>& element_spaces() {
    static const std::vector<Space> kAll = [] {
        std::vector<Space> spaces;
        for (const Bytes& prefix : flushed_prefixes(KeyspaceId(1), std::nullopt))
            if (const auto space = static_cast<Space>(prefix[0]); space != Space::Data)
                spaces.push_back(space);
        return spaces;
    }();
    return kAll;
}

bool is_patched(const Record& record) {
    return record.type == Type::Hash && !spread_id(record).empty() &&
           record.value.size() > kCollectionHeadBytes + 1 && spread_size(record) == 0;
}

void set_spread_id(Record& record, std::string_view id) {
    record.value = Bytes::copy(record.value.str().replace(1, kCollectionIdBytes, id));
}

Write in_keyspace(Write write, KeyspaceId keyspace) {
    const auto moved = [keyspace](const Bytes& key) {
        BytesBuilder out(key.size());
        out.push_back(key[0]);
        append_big_endian(out, keyspace.value, 4);
        out.append(key.view().substr(std::min(key.size(), kKeyspaceEnd)));
        return out.take();
    };
    // The end of a prefix range may be in the next keyspace, so that end is recomputed.
    const bool is_prefix = !write.until.empty() && write.until == after_prefix(write.key);
    write.key = moved(write.key);
    if (!write.until.empty())
        write.until = is_prefix ? after_prefix(write.key) : moved(write.until);
    return write;
}

void write_writes(wire::Writer& out, const std::vector<Write>& writes) {
    out.varint(writes.size());
    for (const Write& write : writes)
        out.bytes(write.key).bytes(write.record).bytes(write.until);
}

std::vector<Write> read_writes(wire::Reader& in) {
    std::vector<Write> writes;
    for (uint64_t n = in.varint(); n > 0 && in.ok(); --n) {
        writes.push_back({in.bytes(), in.bytes(), in.bytes()});
        if (writes.back().key.size() < kKeyspaceEnd) in.set_failed();
    }
    return writes;
}

Result<Item> item_of(const Bytes& key, const Bytes& value) {
    const auto space = static_cast<Space>(key[0]);
    if (space == Space::Requests || space == Space::Scripts)
        return Item{space, key.suffix(kKeyspaceEnd), value};
    if (space != Space::Data) return Item{space, key.suffix(kElementPrefixBytes), value};
    Record record = TRY(decode_record(value));
    record.commit_time = {};
    record.version = {};
    if (!spread_id(record).empty()) set_spread_id(record, std::string(kCollectionIdBytes, '\0'));
    return Item{space, key.suffix(kKeyspaceEnd), encode(record)};
}

}  // namespace asterias::kv
