// wire/text.h: the steps that the parsers and writers of text formats share. A returned view points
// into the given text. Threading: pure functions.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace asterias::wire {

constexpr bool is_alphanumeric_or(char c, std::string_view others) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
           others.contains(c);
}
// Returns whether the text is not empty, and has only such characters.
bool is_word_with(std::string_view text, std::string_view others);

// Removes these letters from the front of the text.
inline void skip_any(std::string_view& text, std::string_view letters) {
    text.remove_prefix(std::min(text.find_first_not_of(letters), text.size()));
}
// Returns the text without `blanks` at either end.
std::string_view strip(std::string_view text, std::string_view blanks = " ");
// Removes the text up to the separator, and that separator. Returns the former.
std::string_view take_until(std::string_view& rest, char separator);
// Splits at each of the separators. Parts may be empty, but an empty text has no parts.
std::vector<std::string_view> split(std::string_view text, std::string_view separators);
// Returns copies of the parts that are not empty.
std::vector<std::string> split_words(std::string_view text, std::string_view separators);

// Returns at least `width` digits, in lower case.
std::string zero_padded(uint64_t number, size_t width, int base = 10);
// Turns a time since 1970 into "1994-11-06T08:49:37.250Z".
std::string iso_time_of(int64_t ms);
// Turns "x-amz-meta-name" into "X-Amz-Meta-Name".
std::string capitalized_header(std::string_view name);
// Returns the bytes of Writer::varint(), for a format that is built in a string.
std::string varint_of(size_t value);

}  // namespace asterias::wire
