#include "wire/json/writer.h"

#include <array>
#include <charconv>
#include <cmath>
#include <limits>

#include "base/check.h"
#include "wire/json/json.h"

namespace asterias::json {
namespace {

constexpr int kDecimalsMax = 17;

template <size_t kSize>
void append_chars(std::string& out, auto... number) {
    std::array<char, kSize> digits;
    out.append(digits.data(), std::to_chars(digits.begin(), digits.end(), number...).ptr);
}

}  // namespace

void append(std::string& out, std::string_view text) { append_text(out, text); }
void append(std::string& out, Data value) { append_bytes(out, value.bytes); }
void append(std::string& out, Exact value) { append_integer(out, value.number); }
void append_signed(std::string& out, int64_t number) { append_chars<20>(out, number); }
void append_unsigned(std::string& out, uint64_t number) { append_chars<20>(out, number); }

void append(std::string& out, Fixed value) {
    CHECK(value.decimals >= 0 && value.decimals <= kDecimalsMax, "a double has no more digits");
    if (!std::isfinite(value.number)) return append(out, nullptr);
    constexpr size_t kSize = std::numeric_limits<double>::max_exponent10 + kDecimalsMax + 3;
    append_chars<kSize>(out, value.number, std::chars_format::fixed, value.decimals);
}

std::string Listing::begin(Object head, std::string_view name) {
    std::string text = std::move(head).add(name, Raw{"["}).text();
    text.pop_back();
    return text;
}

std::string Listing::item(const Document& value) {
    return (std::exchange(first_, false) ? "\n" : ",\n") + value.text();
}

std::string Listing::end(const Object& tail) {
    return (tail.empty() ? "]" : "],") + tail.text().substr(1) + "\n";
}

}  // namespace asterias::json
