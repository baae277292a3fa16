#include "wire/json/json.h"

#include <algorithm>
#include <array>
#include <charconv>

#include "base/text.h"

namespace asterias::json {
namespace {

constexpr std::string_view kAlphabet =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
constexpr uint8_t kNoDigit = 64;
constexpr auto kDigits = [] {
    std::array<uint8_t, 256> digits{};
    digits.fill(kNoDigit);
    for (uint8_t i = 0; i < kNoDigit; ++i)
        digits[static_cast<uint8_t>(kAlphabet[i])] = i;
    digits['-'] = digits['+'];
    digits['_'] = digits['/'];
    return digits;
}();

// How each byte is written in a string.
struct Spelling {
    std::array<char, 7> text;
    uint8_t size;
};
constexpr Spelling escape_of(size_t code) {
    constexpr std::string_view kHex = "0123456789abcdef";
    return {{'\\', 'u', '0', '0', kHex[code >> 4], kHex[code & 15]}, 6};
}
constexpr auto kSpellings = [] {
    constexpr std::string_view kEscaped = "\"\\\n\r\t", kLetters = "\"\\nrt";
    std::array<Spelling, 256> all{};
    for (size_t c = 0; c < all.size(); ++c)
        all[c] = {{static_cast<char>(c)}, 1};
    for (size_t c = 0; c < ' '; ++c)
        all[c] = escape_of(c);
    for (size_t i = 0; i < kEscaped.size(); ++i)
        all[static_cast<uint8_t>(kEscaped[i])] = {{'\\', kLetters[i]}, 2};
    return all;
}();

// `text` is UTF-8. This runs on the event loop, also for 16 MiB of zeros, so it has no branches.
void append_string(std::string& out, std::string_view text) {
    constexpr size_t kSlack = 128;  // for the last copy, and for the end of the document
    out += '"';
    const size_t from = out.size();
    size_t size = from;
    for (const uint8_t c : text)
        size += kSpellings[c].size;
    out.resize(size + kSlack);
    char* to = out.data() + from;
    for (const uint8_t c : text) {
        std::memcpy(to, &kSpellings[c], sizeof(Spelling));
        to += kSpellings[c].size;
    }
    out.resize(size);
    out += '"';
}

template <class Number>
Number number_of(const Value& value) {
    Number number = 0;
    const std::string_view digits = value.text.view();
    if (value.kind == Value::Kind::Number) std::from_chars(digits.begin(), digits.end(), number);
    return number;
}

}  // namespace

const Value* Value::find(std::string_view name) const {
    for (size_t i = 0; kind == Kind::Object && i < items.size(); i += 2)
        if (items[i].text.view() == name) return &items[i + 1];
    return nullptr;
}

const Value& Value::operator[](std::string_view name) const {
    static const Value kMissing;
    const Value* member = find(name);
    return member ? *member : kMissing;
}

std::string Value::string(std::string_view name) const {
    const Value& member = (*this)[name];
    return member.kind == Kind::Null ? "" : member.text.str();
}

uint64_t Value::number(std::string_view name) const { return number_of<uint64_t>((*this)[name]); }
double Value::decimal(std::string_view name) const { return number_of<double>((*this)[name]); }

bool Value::boolean(std::string_view name) const {
    const Value& member = (*this)[name];
    return member.kind == Kind::Boolean && member.text.view() == "true";
}

std::span<const Value> Value::array(std::string_view name) const {
    const Value& member = (*this)[name];
    return member.kind == Kind::Array ? member.items : std::span<const Value>{};
}

Value parse_or_null(std::string_view text) { return parse(Bytes::copy(text)).value_or(Value{}); }

bool is_utf8(std::string_view bytes) {
    for (size_t at = 0; at < bytes.size();) {
        const bool ascii = static_cast<uint8_t>(bytes[at]) < 0x80;
        const size_t count = ascii ? 1 : character_bytes(bytes.substr(at));
        if (count == 0) return false;
        at += count;
    }
    return true;
}

void append_text(std::string& out, std::string_view text) {
    constexpr uint8_t kDelete = 0x7F;
    if (std::ranges::all_of(text, [](uint8_t c) { return c < kDelete; }))
        return append_string(out, text);
    out += '"';
    while (!text.empty()) {
        const size_t count = character_bytes(text);
        const std::string_view character = text.substr(0, std::max<size_t>(count, 1));
        const auto last = static_cast<uint8_t>(character.back());
        if (count == 0)
            out += "\uFFFD";
        else if (last == kDelete || (character[0] == '\xC2' && last < 0xA0))  // or a C1 control
            out.append(escape_of(last).text.data(), escape_of(last).size);
        else if (count == 1)
            out.append(kSpellings[last].text.data(), kSpellings[last].size);
        else
            out += character;
        text.remove_prefix(character.size());
    }
    out += '"';
}

std::string quoted(std::string_view text) {
    std::string out;
    append_text(out, text);
    return out;
}

void append_bytes(std::string& out, std::string_view bytes) {
    if (is_utf8(bytes)) return append_string(out, bytes);
    out.append(R"({"base64":")").append(to_base64(bytes)).append("\"}");
}

void append_integer(std::string& out, int64_t number) {
    constexpr int64_t kExact = int64_t{1} << 53;
    const std::string digits = std::to_string(number);
    out += number > -kExact && number < kExact ? digits : '"' + digits + '"';
}

std::string to_base64(std::string_view bytes) {
    std::string out((bytes.size() + 2) / 3 * 4, '=');
    char* to = out.data();
    for (; bytes.size() >= 3; bytes.remove_prefix(3)) {
        const auto byte = [bytes](size_t at) -> uint32_t {
            return static_cast<uint8_t>(bytes[at]);
        };
        const uint32_t three = byte(0) << 16 | byte(1) << 8 | byte(2);
        for (const int shift : {18, 12, 6, 0})
            *to++ = kAlphabet[three >> shift & 63];
    }
    uint32_t word = 0, bits = 0;
    for (const char c : bytes) {
        word = word << 8 | static_cast<uint8_t>(c);
        for (bits += 8; bits >= 6; bits -= 6)
            *to++ = kAlphabet[word >> (bits - 6) & 63];
    }
    if (bits > 0) *to = kAlphabet[word << (6 - bits) & 63];
    return out;
}

std::optional<std::string> from_base64(std::string_view text) {
    std::string out;
    out.reserve(text.size() / 4 * 3 + 2);
    uint32_t word = 0, bits = 0;
    for (const char c : text.substr(0, text.find_last_not_of("=\r\n") + 1)) {
        if (c == '\r' || c == '\n') continue;
        const uint8_t digit = kDigits[static_cast<uint8_t>(c)];
        if (digit == kNoDigit) return std::nullopt;
        word = word << 6 | digit;
        bits += 6;
        if (bits >= 8) out += static_cast<char>(word >> (bits -= 8));
    }
    if (bits == 6) return std::nullopt;
    return out;
}

}  // namespace asterias::json
