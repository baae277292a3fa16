// wire/rdb/format.h: what readers and writers of RDB share: its numbers, and the form of an
// element.
// Reference: rdb.h of Redis and of Valkey.
#pragma once

#include <compare>
#include <cstdint>
#include <functional>
#include <string_view>

namespace asterias::rdb {

// The byte before a value: its type, and how it is laid out.
enum class Encoding : uint8_t {
    String = 0,
    List = 1,
    Set = 2,
    SortedSetText = 3,
    Hash = 4,
    SortedSet = 5,
    Module = 7,
    ListZiplist = 10,
    SetIntset = 11,
    SortedSetZiplist = 12,
    HashZiplist = 13,
    ListZiplists = 14,
    Stream1 = 15,
    HashListpack = 16,
    SortedSetListpack = 17,
    ListListpacks = 18,
    Stream2 = 19,
    SetListpack = 20,
    Stream3 = 21,  // the last number on which Redis and Valkey agree
    HashDeadlinesValkey = 22,
    HashDeadlines = 24,
    HashDeadlinesListpack = 25,
    Stream4 = 26,
    Stream5 = 27,
    Array = 28,
};

// What a file has in the place of an Encoding if no key follows.
enum class Opcode : uint8_t {
    Extra = 243,  // Redis: what modules attach to the next key. Valkey: slots that are moving.
    SlotSizes = 244,
    Functions = 245,
    ModuleData = 247,
    IdleTime = 248,
    Frequency = 249,
    Property = 250,
    DatabaseSizes = 251,
    DeadlineMs = 252,
    DeadlineSeconds = 253,
    Database = 254,
    End = 255,
};

// The first byte of a length, or of a string that does not begin with its length.
inline constexpr uint8_t kLength14 = 0x40, kLength32 = 0x80, kLength64 = 0x81;
inline constexpr uint8_t kInt8 = 0xc0, kInt16 = 0xc1, kInt32 = 0xc2, kCompressed = 0xc3;

// Versions of the format. A server refuses a version above its own.
inline constexpr uint16_t kRedis5 = 9, kRedis7 = 10, kRedis74 = 12, kValkey9 = 80;

// Values of the last two types are only skipped.
enum class Type : uint8_t { String, List, Set, SortedSet, Hash, Stream, Json, Array, Module };

struct StreamId {
    uint64_t ms = 0, sequence = 0;
    auto operator<=>(const StreamId&) const = default;
};

// What an element of a stream is. They come in this order: the entries, ascending; the head; each
// group, followed by each of its consumers, followed by the entries that are pending with it.
struct StreamPart {
    enum class Kind : uint8_t { Entry, Head, Group, Consumer, Pending };
    Kind kind = Kind::Entry;
    StreamId id{};           // Head: the last one given. Group: the last one delivered.
    StreamId max_deleted{};  // Head
    // Head: entries ever added. Group: entries read, or kUnknownCount. Pending: deliveries.
    uint64_t count = 0;
    int64_t time_ms = 0;  // Consumer: when it was last seen. Pending: when it was last delivered.
};
inline constexpr uint64_t kUnknownCount = UINT64_MAX;

// A part of a value. A string has exactly one, and so has a JSON document: its text.
struct Element {
    std::string_view name{};  // of a field, a member, a consumer group or a consumer
    // Of a field, an element of a list, or a string. Of the entry of a stream: its fields and their
    // values in turn, each as wire::Writer::bytes() writes it.
    std::string_view value{};
    double score = 0;
    int64_t deadline_ms = 0;  // of a field, as Unix time, or 0 for none
    StreamPart stream{};
};
// The texts are valid during the call. False ends the reading.
using Visitor = std::function<bool(const Element&)>;

// CRC-64 (Jones): polynomial 0xad93d23594c935a9, reflected. `crc` is that of the bytes before.
uint64_t crc64(std::string_view bytes, uint64_t crc = 0);

}  // namespace asterias::rdb
