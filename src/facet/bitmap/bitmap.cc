#include "facet/bitmap/bitmap.h"

namespace asterias::kv {
namespace {

// The part of a field that lies in one byte.
struct Share {
    uint64_t byte;
    unsigned width, shift;  // `shift` bits of the byte lie below it

    Share(uint64_t offset, unsigned left)
        : byte(offset / 8),
          width(std::min(left, 8 - static_cast<unsigned>(offset % 8))),
          shift(8 - static_cast<unsigned>(offset % 8) - width) {}
    unsigned mask() const { return ((1u << width) - 1) << shift; }
};

}  // namespace

std::optional<uint64_t> parse_bit_offset(std::string_view text, uint64_t unit) {
    int64_t number = 0;
    if (!parse_integer(text, number) || number < 0) return std::nullopt;
    const auto count = static_cast<uint64_t>(number);
    if (count >= kBitOffsetEnd || count * unit >= kBitOffsetEnd) return std::nullopt;
    return count * unit;
}

Bitmap::Bitmap(Run& run, size_t key)
    : run_(run), key_(key), record_(run.live(key)), bytes_(record_ ? text_size(*record_) : 0) {}

Bytes Bitmap::stretch(uint64_t from, uint64_t end) const {
    const uint64_t bytes = std::min(end - from, kPieceBytes - from % kPieceBytes);
    if (!record_->in_pieces) run_.elements.expect(bytes);  // read_text() counts only pieces
    return read_text(run_, key_, *record_, {from, bytes});
}

void Bitmap::Piece::note_change(size_t at) {
    changed_from = std::min(changed_from, at);
    changed_end = std::max(changed_end, at + 1);
}

Bitmap::Piece& Bitmap::piece_with(uint64_t byte) {
    const auto [it, is_new] = pieces_.try_emplace(byte / kPieceBytes);
    if (is_new) {
        const uint64_t from = it->first * kPieceBytes, stored = record_ ? text_size(*record_) : 0;
        if (from < stored)
            it->second.text = stretch(from, stored).view();
        else
            run_.elements.expect(kPieceBytes);
        it->second.text.resize(kPieceBytes);
    }
    return it->second;
}

uint64_t Bitmap::get(BitField field) {
    uint64_t value = 0;
    for (unsigned done = 0; done < field.width;) {
        const Share share(field.offset + done, field.width - done);
        value <<= share.width;
        done += share.width;
        if (share.byte >= bytes_) continue;
        const char byte = piece_with(share.byte).text[share.byte % kPieceBytes];
        value |= (static_cast<uint8_t>(byte) & share.mask()) >> share.shift;
    }
    return value;
}

void Bitmap::grow(uint64_t bytes) {
    if (bytes <= bytes_) return;
    bytes_ = bytes;
    piece_with(bytes - 1).note_change((bytes - 1) % kPieceBytes);
}

void Bitmap::set(BitField field, uint64_t value) {
    for (unsigned done = 0; done < field.width;) {
        const Share share(field.offset + done, field.width - done);
        done += share.width;
        Piece& piece = piece_with(share.byte);
        const size_t at = share.byte % kPieceBytes;
        const uint64_t bits = value >> (field.width - done) << share.shift & share.mask();
        const auto next =
            static_cast<char>((static_cast<uint8_t>(piece.text[at]) & ~share.mask()) | bits);
        if (std::exchange(piece.text[at], next) != next) piece.note_change(at);
    }
}

bool Bitmap::store() {
    std::vector<Patch> patches;
    for (const auto& [number, piece] : pieces_) {
        if (piece.changed_end == 0) continue;
        const std::string_view text = std::string_view(piece.text).substr(0, piece.changed_end);
        patches.push_back({number * kPieceBytes + piece.changed_from,
                           Bytes::copy(text.substr(piece.changed_from))});
    }
    if (!patches.empty()) patch_text(run_, key_, record_, patches);
    return !patches.empty();
}

}  // namespace asterias::kv
