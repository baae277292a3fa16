// core/swarm/exchange.h: one member's transfer of one file. It uploads pieces while it downloads.
//
// A member with a free slot offers it to a neighbour that lacks a piece, and the neighbour asks for
// the rarest one. So no request waits in a queue while its choice grows stale.
// The contract is that of core/peer, but a link delivers in order and without loss until it ends.
// The driver also carries out take_work().
//   1. A piece is written or sent only if it matches the manifest.
//   2. A neighbour that sends a wrong piece is dropped, and never linked again.
//   3. An origin is asked only for pieces that no other neighbour has, unless it is twice as fast
//      as all others together. A trial measures that every two seconds.
//   4. A neighbour that stops answering holds up neither a slot nor a piece for long.
// Threading: none; one owner. Reference: Cohen, Incentives Build Robustness in BitTorrent, 2003.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "base/bytes.h"
#include "base/ids.h"
#include "base/prng.h"
#include "core/peer/peer.h"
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

// The manifest of a file, and the frames between two members that exchange it.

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
    WIRE_FIELDS(id, offset)
};
struct ManifestPart {
    static constexpr std::string_view kName = "manifest";
    bool is_last = false;
    Bytes bytes;
    WIRE_FIELDS(is_last, bytes)
};
struct Join {
    static constexpr std::string_view kName = "join";
    std::string id;
    WIRE_FIELDS(id)
};

struct Hello {
    static constexpr std::string_view kName = "hello";
    bool is_origin = false;
    std::vector<uint64_t> pieces{};  // one bit for each
    std::vector<NodeId> others{};    // some neighbours of the sender
    WIRE_FIELDS(is_origin, pieces, others)
};
// The sender has a slot free for one piece. The answer is Want or Decline.
struct Offer {
    static constexpr std::string_view kName = "offer";
    WIRE_FIELDS()
};
struct Want {
    static constexpr std::string_view kName = "want";
    uint32_t index = 0;
    WIRE_FIELDS(index)
};
struct Decline {
    static constexpr std::string_view kName = "decline";
    WIRE_FIELDS()
};
struct Piece {
    static constexpr std::string_view kName = "piece";
    uint32_t index = 0;
    Bytes bytes;
    WIRE_FIELDS(index, bytes)
};
// It also confirms or cancels the upload of this piece.
struct Have {
    static constexpr std::string_view kName = "have";
    uint32_t index = 0;
    WIRE_FIELDS(index)
};

// The index is the first byte of a frame, so new kinds go to the end.
using Message =
    std::variant<AskManifest, ManifestPart, Join, Hello, Offer, Want, Decline, Piece, Have>;

Bytes encode(const Message& message);
// Nothing if the bytes are malformed or exceed a bound.
std::optional<Message> decode(const Bytes& bytes);

// Which piece to ask for next: the one that the fewest neighbours have.
// Threading: none; one owner.
struct PieceSet {
    explicit PieceSet(uint32_t pieces = 0) : words((pieces + 63) / 64) {}

    bool has(uint32_t index) const { return words[index / 64] >> index % 64 & 1; }
    void add(uint32_t index) { words[index / 64] |= uint64_t{1} << index % 64; }
    void remove(uint32_t index) { words[index / 64] &= ~(uint64_t{1} << index % 64); }

    std::vector<uint64_t> words;
};

class Picker {
public:
    enum class Among : uint8_t { All, WithoutCopies };

    explicit Picker(uint32_t pieces) : taken_(pieces), copied_(pieces), copies_(pieces) {}

    // A piece that is held or awaited is not picked.
    void take(uint32_t index) { taken_.add(index); }
    void release(uint32_t index) { taken_.remove(index); }
    // Requires: a piece has fewer than 256 copies.
    void add_copy(uint32_t index);
    void remove_copy(uint32_t index);

    // In a large file it compares a few hundred candidates, from a random place on.
    std::optional<uint32_t> pick(const PieceSet& offered, Among among, Prng& prng) const;

private:
    PieceSet taken_, copied_;
    std::vector<uint8_t> copies_;
};

inline constexpr size_t kSlotsPerNeighbour = 4;
inline constexpr uint32_t kTicksPerSecond = 10;

// Rate limits in bytes per tick, or 0 for no limit.
struct Rates {
    uint64_t upload = 0, download = 0;
};

enum class Parting : uint8_t { BothComplete, Silent, BrokeProtocol, WrongPiece };

struct Work {
    struct Read {
        NodeId to;
        uint32_t index;
    };
    std::vector<Read> reads;                          // the driver answers each with on_read()
    std::vector<Piece> writes;                        // the driver answers each with on_stored()
    std::vector<std::pair<NodeId, Parting>> dropped;  // the driver must close these links
    peer::Members introduced;                         // further members that exchange this file
};

struct Totals {
    uint64_t held = 0, sent = 0, received = 0;  // bytes
    uint64_t wrong_pieces = 0;
};

class Exchange : public peer::Sender<Message> {
public:
    // An origin holds all pieces from the start, and the others hold none.
    Exchange(NodeId self, Manifest manifest, Hash hash, bool is_origin, Prng prng);

    void set_rates(Rates rates) { rates_ = rates; }
    // Returns false if the member is already linked or is banned, or if no link is free.
    bool may_link(NodeId member) const;
    // Requires: may_link(member).
    void link(NodeId member);
    void unlink(NodeId member);
    void receive(NodeId from, const Message& message);
    void tick();

    bool matches(const Piece& piece) const;
    // Returns false if the piece that was read from disk does not match the manifest.
    [[nodiscard]] bool on_read(NodeId to, Piece piece);
    // Reports a piece as stored. Also call it for the pieces left by an earlier download.
    void on_stored(uint32_t index);
    [[nodiscard]] Work take_work() { return std::exchange(work_, {}); }

    const Manifest& manifest() const { return manifest_; }
    bool holds(uint32_t index) const { return holds_.has(index); }
    uint32_t missing() const { return manifest_.pieces() - held_; }
    const Totals& totals() const { return totals_; }
    // Returns true if a neighbour has a piece that this member lacks.
    bool has_source() const;
    // Returns the number of pieces that any neighbour has ever reported holding.
    uint32_t passed_on() const;

private:
    struct Neighbour {
        PieceSet holds;
        uint32_t held = 0, lacks = 0;  // `lacks` counts our pieces that the neighbour lacks
        bool has_greeted = false, is_origin = false;
        bool has_declined = false;  // declined an offer since the last tick or new piece
        bool has_offer = false;     // the neighbour has not answered our offer yet
        std::set<uint32_t> uploads{}, requests{};
        uint32_t slot_ticks = 0, silent_ticks = 0;  // since a slot was freed, since any message
        uint32_t done_ticks = 0;                    // since both sides have had the whole file

        size_t slots() const { return has_offer + uploads.size(); }
    };
    using Verdict = std::optional<Parting>;

    Verdict on(NodeId from, Neighbour& neighbour, const Hello& hello);
    Verdict on(NodeId from, Neighbour& neighbour, const Offer& offer);
    Verdict on(NodeId from, Neighbour& neighbour, const Want& want);
    Verdict on(NodeId from, Neighbour& neighbour, const Decline& decline);
    Verdict on(NodeId from, Neighbour& neighbour, const Piece& piece);
    Verdict on(NodeId from, Neighbour& neighbour, const Have& have);
    Verdict on(NodeId, Neighbour&, const auto&) { return Parting::BrokeProtocol; }

    void note_copy(Neighbour& neighbour, uint32_t index);
    void make_offers();
    void drop(NodeId member, Parting why);
    void release_if_stalled();

    Manifest manifest_;
    Hash hash_;
    bool is_origin_;
    Prng prng_;
    PieceSet holds_, passed_on_;
    uint32_t held_ = 0;
    Picker picker_;
    std::set<uint32_t> awaited_, writing_;
    std::map<NodeId, Neighbour> neighbours_;
    std::set<NodeId> banned_;
    Rates rates_;
    int64_t upload_credit_ = 0, download_credit_ = 0;
    int origin_lead_ = 0;  // while this is positive, an origin may be asked for any piece
    uint32_t ticks_ = 0, stalled_ticks_ = 0, patience_ticks_ = 2 * kTicksPerSecond;
    Totals totals_;
    Work work_;
};

}  // namespace asterias::swarm
