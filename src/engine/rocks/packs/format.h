// engine/rocks/packs/format.h: the rows that describe packs (docs/internals/formats/packs.md). A
// pack itself is only its values, one after another. Pure.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "port/values.h"
#include "wire/members.h"

namespace asterias::engine::packs {

// All keys from kOwnKeys on belong to the packs, and no caller sees them.
inline constexpr std::string_view kOwnKeys = "\xff\xff";
inline constexpr std::string_view kMarkKey = "\xff\xffm", kMigrationKey = "\xff\xffo";
inline constexpr std::string_view kSpareKeys = "\xff\xffs", kDamagedKey = "\xff\xffu";
inline constexpr std::string_view kDisksKey = "\xff\xffw";
Bytes spare_key(std::string_view key);

// The pack in a pointer to a value that this engine lacks.
inline constexpr uint64_t kNoPack = 0;
inline constexpr size_t kMarkBytes = 16;
// A value has one checksum for each block of this size, so that a part can be read alone.
inline constexpr size_t kBlockBytes = port::kValueBlockBytes;
inline constexpr size_t kValueBytesMax = port::kNamedBytesMax;
inline constexpr size_t kPointerBytesMax = kMarkBytes + 30 + 4 * (kValueBytesMax / kBlockBytes);

struct Extent {
    uint64_t pack = 0, offset = 0, bytes = 0;

    uint64_t end() const { return offset + bytes; }
    bool operator==(const Extent&) const = default;
};

// What a table holds in place of a value that lies in a pack.
struct Pointer {
    Extent extent;
    Bytes checksums;

    // Requires: `blocks` are whole blocks of the value, and begin with block number `first`.
    bool matches(size_t first, std::string_view blocks) const;
};

// A pointer begins with `mark`, which is random for each engine, so that no client can forge one.
inline bool is_pointer(std::string_view mark, std::string_view stored) {
    return stored.starts_with(mark);
}
Bytes encode_pointer(std::string_view mark, Extent extent, std::string_view value);
Bytes encode_pointer(std::string_view mark, const Pointer& pointer);
// Requires: is_pointer(). Errors: Corrupt.
Result<Pointer> decode_pointer(const Bytes& stored);

// A contents row lists the keys of values that were appended to a pack together.
struct Listed {
    std::string key;
    Extent extent;
};
std::string contents_key(uint64_t pack, uint64_t offset);
Bytes encode_contents(std::span<const port::KeyValue> values);
// Errors: Corrupt.
Result<std::vector<Listed>> decode_contents(const port::KeyValue& row);

// The other disks that may have packs of this engine.
struct DiskRecord {
    std::string name{};      // is random, and ends the name of the folder on each disk
    uint64_t last_pack = 0;  // no pack with a higher number has left the directory of the tables
    std::vector<std::string> paths{};
    std::vector<std::string> stamps{};  // a random one for each of the last starts
    WIRE_FIELDS(name, last_pack, paths, stamps)
};

}  // namespace asterias::engine::packs
