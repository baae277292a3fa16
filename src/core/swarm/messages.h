// core/swarm/messages.h: the manifest of a file, and the frames between two members that exchange
// it.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <variant>
#include <vector>

#include "base/bytes.h"
#include "base/ids.h"
#include "core/swarm/limits.def"

namespace asterias::swarm {

// The size of a file and the hashes of its pieces. The hash of a manifest is the id of its file, so
// the id is enough to check every byte. Threading: immutable.

inline constexpr uint64_t kPieceBytes = 512 * 1024;
inline constexpr uint64_t kPiecesMax = kFileBytesMax / kPieceBytes;
inline constexpr size_t kHashBytes = 32;
inline constexpr size_t kManifestHeadBytes = 9;
inline constexpr uint64_t kManifestBytesMax = kManifestHeadBytes + kPiecesMax * kHashBytes;

// Returns kHashBytes bytes. Agents use SHA-256.
using Hash = std::string (*)(std::string_view bytes);

class Manifest {
public:
    // Requires: `hashes` has the hash of each piece, one after another.
    static Manifest of(uint64_t file_bytes, std::string_view hashes);
    static std::optional<Manifest> parse(Bytes bytes);

    const Bytes& bytes() const { return bytes_; }
    uint64_t file_bytes() const { return file_bytes_; }
    uint32_t pieces() const;
    // Both require: index < pieces().
    uint64_t bytes_of(uint32_t index) const;
    std::string_view hash_of(uint32_t index) const;

private:
    Manifest(Bytes bytes, uint64_t file_bytes)
        : bytes_(std::move(bytes)), file_bytes_(file_bytes) {}

    Bytes bytes_;
    uint64_t file_bytes_;
};

// The frames between two members that exchange a file (docs/internals/formats/sharing.md).

inline constexpr size_t kIntroducedMax = 12;
inline constexpr size_t kManifestPartBytes = 128 * 1024;

// The first three are for the driver. A link begins with AskManifest or with Join.
struct AskManifest {
    static constexpr std::string_view kName = "ask manifest";
    std::string id;
    uint64_t offset = 0;
    auto fields(this auto& self) { return std::tie(self.id, self.offset); }
};
struct ManifestPart {
    static constexpr std::string_view kName = "manifest";
    bool is_last = false;
    Bytes bytes;
    auto fields(this auto& self) { return std::tie(self.is_last, self.bytes); }
};
struct Join {
    static constexpr std::string_view kName = "join";
    std::string id;
    auto fields(this auto& self) { return std::tie(self.id); }
};

struct Hello {
    static constexpr std::string_view kName = "hello";
    bool is_origin = false;
    std::vector<uint64_t> pieces{};  // one bit for each
    std::vector<NodeId> others{};    // some neighbours of the sender
    auto fields(this auto& self) { return std::tie(self.is_origin, self.pieces, self.others); }
};
// The sender has a slot free for one piece. The answer is Want or Decline.
struct Offer {
    static constexpr std::string_view kName = "offer";
    static std::tuple<> fields() { return {}; }
};
struct Want {
    static constexpr std::string_view kName = "want";
    uint32_t index = 0;
    auto fields(this auto& self) { return std::tie(self.index); }
};
struct Decline {
    static constexpr std::string_view kName = "decline";
    static std::tuple<> fields() { return {}; }
};
struct Piece {
    static constexpr std::string_view kName = "piece";
    uint32_t index = 0;
    Bytes bytes;
    auto fields(this auto& self) { return std::tie(self.index, self.bytes); }
};
// It also confirms or cancels the upload of this piece.
struct Have {
    static constexpr std::string_view kName = "have";
    uint32_t index = 0;
    auto fields(this auto& self) { return std::tie(self.index); }
};

// The index is the first byte of a frame, so new kinds go to the end.
using Message =
    std::variant<AskManifest, ManifestPart, Join, Hello, Offer, Want, Decline, Piece, Have>;

Bytes encode(const Message& message);
// Nothing if the bytes are malformed or exceed a bound.
std::optional<Message> decode(const Bytes& bytes);

}  // namespace asterias::swarm
