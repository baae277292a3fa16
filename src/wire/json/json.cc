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

using Kind = Value::Kind;

void append_character(BytesBuilder& out, uint32_t code) {
    const int more = (code >= 0x80) + (code >= 0x800) + (code >= 0x10000);
    const uint32_t mark = more == 0 ? 0 : 0xFF80U >> more;
    out.push_back(static_cast<uint8_t>(mark | code >> (6 * more)));
    for (int i = more - 1; i >= 0; --i)
        out.push_back(static_cast<uint8_t>(0x80 | (code >> (6 * i) & 63)));
}

class Reader {
public:
    explicit Reader(const Bytes& input) : input_(input), text_(input.view()) {}

    Result<Value> document() {
        take("\xEF\xBB\xBF");  // editors on Windows begin a file with this mark
        Value whole = TRY(value(0));
        skip_space();
        if (at_ < text_.size()) return expected("the end");
        return whole;
    }

private:
    std::unexpected<Error> expected(const std::string& what) const {
        return fail(Errc::InvalidArgument,
                    "expected " + what + " at byte " + std::to_string(at_ + 1));
    }
    char next() const { return at_ < text_.size() ? text_[at_] : '\0'; }
    bool take(std::string_view word) {
        if (!text_.substr(at_).starts_with(word)) return false;
        at_ += word.size();
        return true;
    }
    void skip_space() {
        while (next() == ' ' || next() == '\n' || next() == '\r' || next() == '\t')
            ++at_;
    }
    bool token(std::string_view word) {
        skip_space();
        return take(word);
    }
    bool digits() {
        const size_t from = at_;
        while (next() >= '0' && next() <= '9')
            ++at_;
        return at_ > from;
    }
    bool number() {
        take("-");
        if (!take("0") && !digits()) return false;
        if (take(".") && !digits()) return false;
        if (!take("e") && !take("E")) return true;
        if (!take("+")) take("-");
        return digits();
    }

    Result<Value> value(size_t depth) {
        if (++values_ > kValuesMax)
            return expected("at most " + std::to_string(kValuesMax) + " values (json-values-max)");
        if (token("\"")) return string();
        if (take("[")) return items(Kind::Array, "]", depth + 1);
        if (take("{")) return items(Kind::Object, "}", depth + 1);
        const size_t from = at_;
        const auto scalar = [&](Kind kind) { return Value{kind, input_.slice(from, at_ - from)}; };
        if (take("null")) return scalar(Kind::Null);
        if (take("true") || take("false")) return scalar(Kind::Boolean);
        if (number()) return scalar(Kind::Number);
        return expected("a value, such as a string in double quotes,");
    }

    Result<Value> items(Kind kind, const std::string& end, size_t depth) {
        if (depth > kDepthMax)
            return expected("at most " + std::to_string(kDepthMax) + " levels (json-depth-max)");
        Value all{kind};
        if (token(end)) return all;
        do {
            if (kind == Kind::Object) {
                if (!token("\"")) return expected("a name in double quotes");
                all.items.push_back(TRY(string()));
                if (!token(":")) return expected("':'");
            }
            all.items.push_back(TRY(value(depth)));
        } while (token(","));
        if (!token(end)) return expected("',' or '" + end + "'");
        return all;
    }

    Result<Value> string() {
        BytesBuilder unescaped;
        for (;;) {
            const size_t from = at_;
            while (static_cast<uint8_t>(next()) >= ' ' && next() != '"' && next() != '\\')
                ++at_;
            const std::string_view plain = text_.substr(from, at_ - from);
            if (!is_utf8(plain)) return expected("UTF-8 in the text that ends");
            const bool ends = take("\"");
            if (ends && unescaped.empty())
                return Value{Kind::String, input_.slice(from, plain.size())};
            unescaped.append(plain);
            if (ends) return Value{Kind::String, unescaped.take()};
            if (!take("\\")) return expected("the closing quote, or an escape such as \\n,");
            append_character(unescaped, TRY(escape()));
        }
    }

    Result<uint32_t> escape() {
        constexpr std::string_view kLetters = "\"\\/bfnrt", kMeant = "\"\\/\b\f\n\r\t";
        if (const size_t known = kLetters.find(next()); known != kLetters.npos) {
            ++at_;
            return kMeant[known];
        }
        if (!take("u")) return expected("an escape of JSON; a backslash itself is \\\\,");
        const uint32_t first = TRY(code_unit());
        if (first < 0xD800 || first > 0xDFFF) return first;
        const uint32_t second = first < 0xDC00 && take("\\u") ? TRY(code_unit()) : 0;
        if (second < 0xDC00 || second > 0xDFFF) return expected("both halves of a surrogate pair");
        return 0x10000 + ((first - 0xD800) << 10) + (second - 0xDC00);
    }

    Result<uint32_t> code_unit() {
        const std::string_view four = text_.substr(at_, 4);
        uint32_t unit = 0;
        if (std::from_chars(four.begin(), four.end(), unit, 16).ptr - four.begin() != 4)
            return expected("four hexadecimal digits");
        at_ += 4;
        return unit;
    }

    const Bytes& input_;
    const std::string_view text_;
    size_t at_ = 0, values_ = 0;
};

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

// The reader of JSON: recursive descent, with a bound on the depth.

Result<Value> parse(const Bytes& text) { return Reader(text).document(); }

}  // namespace asterias::json
