#include "engine/rocks/packs/format.h"

#include <algorithm>
#include <cstring>

#include "base/big_endian.h"
#include "base/checksum/crc32c.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::engine::packs {
namespace {

constexpr std::string_view kContentsKeys = "\xff\xffp";
constexpr uint64_t kOffsetMax = uint64_t{1} << 48;

constexpr size_t blocks_in(uint64_t bytes) { return (bytes + kBlockBytes - 1) / kBlockBytes; }

bool is_possible(const Extent& extent) {
    return extent.offset < kOffsetMax && extent.bytes > 0 && extent.bytes <= kValueBytesMax;
}

}  // namespace

bool Pointer::matches(size_t first, std::string_view blocks) const {
    for (size_t i = 0; i < blocks_in(blocks.size()); ++i) {
        const uint32_t checksum = crc32c(blocks.substr(i * kBlockBytes, kBlockBytes));
        if (std::memcmp(checksums.data() + (first + i) * 4, &checksum, 4) != 0) return false;
    }
    return true;
}

Bytes encode_pointer(std::string_view mark, Extent extent, std::string_view value) {
    wire::Writer out(kMarkBytes + 16 + 4 * blocks_in(value.size()));
    out.raw(mark).varint(extent.pack).varint(extent.offset).varint(extent.bytes);
    for (size_t at = 0; at < value.size(); at += kBlockBytes)
        out.u32(crc32c(value.substr(at, kBlockBytes)));
    return out.take();
}

Bytes encode_pointer(std::string_view mark, const Pointer& pointer) {
    return Bytes::copy(encode_pointer(mark, pointer.extent, {}).str() + pointer.checksums.str());
}

Result<Pointer> decode_pointer(const Bytes& stored) {
    wire::Reader in(stored);
    in.raw(kMarkBytes);
    const Extent extent{in.varint(), in.varint(), in.varint()};
    if (!in.ok() || !is_possible(extent) || in.remaining() != 4 * blocks_in(extent.bytes))
        return fail(Errc::Corrupt, "engine: a pointer into a pack is malformed");
    return Pointer{extent, in.raw(in.remaining())};
}

Bytes spare_key(std::string_view key) { return Bytes::copy(std::string(kSpareKeys).append(key)); }

std::string contents_key(uint64_t pack, uint64_t offset) {
    return std::string(kContentsKeys) + big_endian(pack) + big_endian(offset);
}

Bytes encode_contents(std::span<const port::KeyValue> values) {
    wire::Writer out(32 + 12 * values.size());
    std::string_view before;
    for (const auto& [key, value] : values) {
        const auto shared = std::ranges::mismatch(before, key.view()).in1 - before.begin();
        out.varint(shared).bytes(key.view().substr(shared)).varint(value.size());
        before = key.view();
    }
    return out.take();
}

Result<std::vector<Listed>> decode_contents(const port::KeyValue& row) {
    const auto malformed = [] {
        return fail(Errc::Corrupt, "engine: the list of a pack's contents is malformed");
    };
    const std::string_view name = row.key.view();
    if (name.size() != kContentsKeys.size() + 16) return malformed();
    Listed next{{}, {from_big_endian(name.substr(kContentsKeys.size(), 8)), from_big_endian(name)}};
    std::vector<Listed> all;
    for (wire::Reader in(row.value); !in.at_end();) {
        const uint64_t shared = in.varint();
        if (shared > next.key.size()) return malformed();
        next.key.resize(shared);
        next.key += in.bytes().view();
        next.extent = {next.extent.pack, next.extent.end(), in.varint()};
        if (!in.ok() || !is_possible(next.extent)) return malformed();
        all.push_back(next);
    }
    return all;
}

}  // namespace asterias::engine::packs
