#include "wire/text.h"

#include <array>
#include <charconv>
#include <chrono>
#include <cstdio>

#include "base/ascii.h"

namespace asterias::wire {

bool is_word_with(std::string_view text, std::string_view others) {
    return !text.empty() &&
           std::ranges::all_of(text, [others](char c) { return is_alphanumeric_or(c, others); });
}

std::string_view strip(std::string_view text, std::string_view blanks) {
    skip_any(text, blanks);
    return text.substr(0, text.find_last_not_of(blanks) + 1);
}

std::string_view take_until(std::string_view& rest, char separator) {
    const std::string_view first = rest.substr(0, rest.find(separator));
    rest.remove_prefix(std::min(first.size() + 1, rest.size()));
    return first;
}

std::vector<std::string_view> split(std::string_view text, std::string_view separators) {
    std::vector<std::string_view> parts;
    for (size_t at = 0; !text.empty() && at <= text.size(); at += parts.back().size() + 1)
        parts.push_back(text.substr(at, text.find_first_of(separators, at) - at));
    return parts;
}

std::vector<std::string> split_words(std::string_view text, std::string_view separators) {
    std::vector<std::string> words;
    for (size_t at = 0; (at = text.find_first_not_of(separators, at)) != text.npos;)
        at += words.emplace_back(text.substr(at, text.find_first_of(separators, at) - at)).size();
    return words;
}

std::string zero_padded(uint64_t number, size_t width, int base) {
    std::array<char, 64> digits{};
    const std::string text(digits.begin(),
                           std::to_chars(digits.begin(), digits.end(), number, base).ptr);
    return std::string(width - std::min(width, text.size()), '0') + text;
}

std::string iso_time_of(int64_t ms) {
    namespace chrono = std::chrono;
    const chrono::sys_time<chrono::milliseconds> moment{chrono::milliseconds(ms)};
    const auto day = chrono::floor<chrono::days>(moment);
    const chrono::year_month_day date(day);
    const auto of_day = static_cast<int>((moment - day).count());
    std::array<char, 64> text{};
    std::snprintf(text.data(), text.size(), "%04d-%02u-%02uT%02d:%02d:%02d.%03dZ",
                  static_cast<int>(date.year()), static_cast<unsigned>(date.month()),
                  static_cast<unsigned>(date.day()), of_day / 3'600'000, of_day / 60'000 % 60,
                  of_day / 1000 % 60, of_day % 1000);
    return text.data();
}

std::string capitalized_header(std::string_view name) {
    std::string text;
    for (const char& letter : name)
        text += text.empty() || text.back() == '-' ? upper_case({&letter, 1}).front() : letter;
    return text;
}

std::string varint_of(size_t value) {
    std::string bytes;
    for (; value >= 0x80; value >>= 7)
        bytes += static_cast<char>(value | 0x80);
    bytes += static_cast<char>(value);
    return bytes;
}

}  // namespace asterias::wire
