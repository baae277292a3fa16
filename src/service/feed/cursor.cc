#include "service/feed/cursor.h"

#include <array>
#include <charconv>

#include "base/hash.h"

namespace asterias::feed {
namespace {

constexpr int kBase = 36;

void append_number(std::string& text, uint64_t number) {
    std::array<char, 16> digits{};
    text.append(digits.data(), std::to_chars(digits.begin(), digits.end(), number, kBase).ptr);
}

// Takes the number and the character behind it.
uint64_t take_number(std::string_view& text) {
    uint64_t number = 0;
    const char* end = std::from_chars(text.begin(), text.end(), number, kBase).ptr;
    text.remove_prefix(std::min(text.size(), static_cast<size_t>(end - text.begin()) + 1));
    return number;
}

}  // namespace

std::string text_of(const Cursor& cursor, std::string_view cluster) {
    std::string text;
    for (const auto& [keyspace, position] : cursor) {
        for (const uint64_t number : {keyspace.value, position.entry.value, position.ordinal}) {
            append_number(text, number);
            text += '.';
        }
        text.back() = '-';
    }
    append_number(text, static_cast<uint32_t>(stable_hash(text + std::string(cluster))));
    return text;
}

std::optional<Cursor> cursor_of(std::string_view text, std::string_view cluster) {
    Cursor cursor;
    const size_t last = text.rfind('-');
    if (last == std::string_view::npos) return std::nullopt;
    for (std::string_view rest = text.substr(0, last); !rest.empty();) {
        const KeyspaceId keyspace(take_number(rest));
        if (!cursor.empty() && keyspace <= cursor.back().first) return std::nullopt;
        const LogIndex entry(take_number(rest));
        cursor.emplace_back(keyspace, Position{entry, take_number(rest)});
    }
    return text_of(cursor, cluster) == text ? std::optional(cursor) : std::nullopt;
}

}  // namespace asterias::feed
