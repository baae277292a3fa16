#include "core/swarm/messages.h"

#include <algorithm>

#include "base/check.h"
#include "core/peer/peer.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::swarm {
namespace {
constexpr uint8_t kManifestFormat = 1;
}

Manifest Manifest::of(uint64_t file_bytes, std::string_view hashes) {
    auto manifest = parse(wire::Writer().u8(kManifestFormat).u64(file_bytes).raw(hashes).take());
    CHECK(manifest, "there is one hash for each piece");
    return std::move(*manifest);
}

std::optional<Manifest> Manifest::parse(Bytes bytes) {
    wire::Reader in(bytes);
    if (in.u8() != kManifestFormat) return std::nullopt;
    Manifest manifest(std::move(bytes), in.u64());
    if (!in.ok() || manifest.file_bytes_ > kFileBytesMax) return std::nullopt;
    if (in.remaining() != manifest.pieces() * kHashBytes) return std::nullopt;
    return manifest;
}

uint32_t Manifest::pieces() const {
    return static_cast<uint32_t>((file_bytes_ + kPieceBytes - 1) / kPieceBytes);
}

uint64_t Manifest::bytes_of(uint32_t index) const {
    return std::min(kPieceBytes, file_bytes_ - index * kPieceBytes);
}

std::string_view Manifest::hash_of(uint32_t index) const {
    return bytes_.view().substr(kManifestHeadBytes + index * kHashBytes, kHashBytes);
}

Bytes encode(const Message& message) { return peer::encode(message); }

std::optional<Message> decode(const Bytes& bytes) {
    constexpr size_t kFieldsBytesMax = 64;
    if (bytes.size() > kPieceBytes + kFieldsBytesMax) return std::nullopt;
    auto message = peer::decode<Message>(bytes);
    const Hello* hello = message ? std::get_if<Hello>(&*message) : nullptr;
    if (hello && hello->others.size() > kIntroducedMax) message.reset();
    return message;
}

}  // namespace asterias::swarm
