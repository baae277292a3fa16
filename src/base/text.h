// base/text.h: makes untrusted bytes safe to print to a terminal or a log. Pure.
#pragma once

#include <algorithm>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace asterias {

// Returns the length of the first UTF-8 character of `text`, or 0 if it is invalid (RFC 3629).
// Requires: `text` is not empty.
size_t character_bytes(std::string_view text);

// Replaces each byte of a control character (C0, DEL and C1), and each byte that is not UTF-8, by
// \xNN, and a newline by \n. The characters in `kept` stay. A second call changes nothing.
std::string without_controls(std::string_view bytes, std::string_view kept = "");

// Returns the texts of all items, with `separator` between them.
template <typename Text = std::identity>
std::string join_text(const auto& items, std::string_view separator, Text text_of = {}) {
    std::string text;
    for (std::string_view before; const auto& item : items)
        text.append(std::exchange(before, separator)).append(std::invoke(text_of, item));
    return text;
}

// Returns "a, b and 7 more", with the texts of the first `most` items.
template <typename Text = std::identity>
std::string join_first(const auto& items, size_t most, Text text_of = {}) {
    std::string text =
        join_text(std::span(items).first(std::min(items.size(), most)), ", ", text_of);
    if (items.size() <= most) return text;
    return text + " and " + std::to_string(items.size() - most) + " more";
}

}  // namespace asterias
