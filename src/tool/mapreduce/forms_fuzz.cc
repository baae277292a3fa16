// A file in any form gives the same text or an error, however its bytes arrive in pieces.
#include <optional>

#include "base/check.h"
#include "tool/mapreduce/forms.h"

namespace asterias::mapreduce {
namespace {

constexpr size_t kTextBytesMost = 1 << 20;

// Nothing after an error, or if the text is too long.
std::optional<std::string> text_in(std::string_view file, size_t piece_bytes) {
    const auto next_piece = [&]() -> Result<std::string_view> {
        const std::string_view piece = file.substr(0, piece_bytes);
        file.remove_prefix(piece.size());
        return piece;
    };
    auto opened = open_text(next_piece, "");
    if (!opened) return std::nullopt;
    for (std::string text; text.size() <= kTextBytesMost;) {
        const auto piece = opened->text();
        if (!piece) break;
        if (piece->empty()) return text;
        text.append(*piece);
    }
    return std::nullopt;
}

}  // namespace
}  // namespace asterias::mapreduce

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using asterias::mapreduce::text_in;
    const std::string_view file(reinterpret_cast<const char*>(data), size);
    const auto whole = text_in(file, size), in_pieces = text_in(file, 3);
    CHECK(!whole || !in_pieces || whole == in_pieces, "the size of the pieces changes no text");
    return 0;
}
