#include "tool/mapreduce/lines.h"

#include <algorithm>
#include <cstring>

#include "tool/mapreduce/job.h"

namespace asterias::mapreduce {
namespace {

constexpr size_t kTextPieceBytes = 2 << 20;
constexpr size_t kBeyondRangeBytes = 64 << 10;

}  // namespace

bool comes_before(std::string_view first, std::string_view second) {
    const size_t common = std::min(first.size(), second.size());
    size_t at = 0;
    while (at + 8 <= common && std::memcmp(first.data() + at, second.data() + at, 8) == 0)
        at += 8;
    while (at < common && first[at] == second[at])
        ++at;
    if (at == common) return first.size() < second.size();
    const auto left = static_cast<uint8_t>(first[at]), right = static_cast<uint8_t>(second[at]);
    const bool ends_key = (left == '\t' || right == '\t') && !first.substr(0, at).contains('\t');
    return ends_key ? left == '\t' : left < right;
}

Result<std::string_view> LineBuffer::add(std::string_view piece) {
    bytes_.erase(0, std::exchange(returned_, 0));
    if (piece.empty() && !bytes_.empty()) piece = "\n";
    if (bytes_.size() + std::min(piece.find('\n'), piece.size()) > kLineBytesMax)
        return fail(Errc::Limit, "a line is longer than 64 MiB (mapreduce-line-bytes-max)");
    if (const size_t last = piece.rfind('\n'); last != std::string_view::npos)
        returned_ = bytes_.size() + last + 1;
    bytes_.append(piece);
    return std::string_view(bytes_).substr(0, returned_);
}

Source with_plain_newlines(Source text) {
    return [raw = std::move(text), plain = std::string(),
            follows_cr = false]() mutable -> Result<std::string_view> {
        for (;;) {
            std::string_view piece = TRY(raw());
            if (piece.empty()) return piece;
            if (std::exchange(follows_cr, piece.ends_with('\r')) && piece.starts_with('\n'))
                piece.remove_prefix(1);
            if (piece.empty()) continue;
            if (!piece.contains('\r')) return piece;
            plain.clear();
            for (size_t at = 0; (at = piece.find('\r')) != std::string_view::npos;) {
                plain.append(piece.substr(0, at)).push_back('\n');
                piece.remove_prefix(at + (piece.substr(at).starts_with("\r\n") ? 2 : 1));
            }
            return std::string_view(plain.append(piece));
        }
    };
}

Source lines_of_text(Source text) {
    return [raw = std::move(text), buffer = LineBuffer(),
            has_ended = false]() mutable -> Result<std::string_view> {
        std::string_view lines;
        while (lines.empty() && !has_ended) {
            const std::string_view piece = TRY(raw());
            has_ended = piece.empty();
            lines = TRY(buffer.add(piece));
        }
        return lines;
    };
}

// A line begins in the range if the newline before it stands at begin - 1 to end - 2.
Source text_in_range(ReadAt read, ByteRange range) {
    return [read_at = std::move(read), end = range.end, skips = range.begin > 0,
            offset = range.begin > 0 ? range.begin - 1 : 0,
            has_ended = range.begin == range.end]() mutable -> Result<std::string_view> {
        while (!has_ended) {
            const uint64_t wanted = end - std::min(end, offset) + kBeyondRangeBytes;
            std::string_view piece = TRY(read_at(offset, std::min(wanted, kTextPieceBytes)));
            const uint64_t at = std::exchange(offset, offset + piece.size());
            const size_t last = piece.find('\n', end - 1 - std::min(end - 1, at));
            has_ended = piece.empty() || last != std::string_view::npos;
            if (last != std::string_view::npos) piece = piece.substr(0, last + 1);
            if (skips) {
                const size_t first = piece.find('\n');
                skips = first == std::string_view::npos;
                has_ended |= skips && offset >= end;
                piece.remove_prefix(skips ? piece.size() : first + 1);
            }
            if (!piece.empty()) return piece;
        }
        return std::string_view();
    };
}

}  // namespace asterias::mapreduce
