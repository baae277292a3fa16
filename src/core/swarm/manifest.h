// core/swarm/manifest.h: the size of a file and the hashes of its pieces. The hash of a manifest is
// the id of its file, so the id is enough to check every byte. Threading: immutable.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/bytes.h"
#include "core/swarm/limits.def"

namespace asterias::swarm {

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

}  // namespace asterias::swarm
