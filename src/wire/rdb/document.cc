#include "wire/rdb/document.h"

#include <algorithm>
#include <bit>
#include <charconv>
#include <cmath>

#include "wire/json/json.h"
#include "wire/json/tokens.h"
#include "wire/rdb/value.h"

namespace asterias::rdb {
namespace {

constexpr uint64_t kModuleVersions = 1024, kFirstTextVersion = 2, kCborVersion = 4;

// A binary floating-point format of 16 bits.
struct HalfFormat {
    int fraction_bits, least_exponent;
};
constexpr HalfFormat kHalf{10, -14}, kBrainHalf{7, -126};

double half_value(uint64_t bits, HalfFormat format) {
    const uint64_t one = uint64_t{1} << format.fraction_bits;
    const uint64_t exponent = (bits & 0x7FFF) / one, fraction = bits % one;
    if (exponent == 0x7FFF / one) return NAN;
    const int scale = static_cast<int>(std::max<uint64_t>(exponent, 1)) - 1 + format.least_exponent;
    const double size = std::ldexp(static_cast<double>(exponent ? one + fraction : fraction),
                                   scale - format.fraction_bits);
    return bits & 0x8000 ? -size : size;
}

// The double with the digits that std::to_chars() gives for these arguments.
double as_printed(auto number, auto... style) {
    char text[32];
    double read = 0;
    std::from_chars(text, std::to_chars(text, std::end(text), number, style...).ptr, read);
    return read;
}

// RedisJSON shows a typed element by the fewest digits that tell it from its neighbours.
double shown_half(uint64_t bits, HalfFormat format) {
    constexpr int kDigitsMost = 5;
    const double exact = half_value(bits, format);
    if (!std::isfinite(exact) || exact == std::trunc(exact)) return exact;
    const double below = half_value(bits - 1, format), above = half_value(bits + 1, format);
    for (int digits = 1; digits <= kDigitsMost; ++digits) {
        const double rounded = as_printed(exact, std::chars_format::general, digits);
        const double off = std::abs(rounded - exact);
        if (off < std::abs(rounded - below) && off < std::abs(rounded - above)) return rounded;
    }
    return exact;
}

class CborReader {
public:
    CborReader(std::string_view cbor, size_t bytes_max) : in_(cbor), bytes_max_(bytes_max) {}

    Result<std::string> text() && {
        value(0);
        if (!in_.at_end()) refuse();
        if (!in_.ok()) return std::unexpected(in_.status().error());
        return std::move(out_);
    }

private:
    enum class Major : uint8_t { Unsigned, Negative, Bytes, Text, Array, Map, Tag, Simple };
    struct Head {
        Major major;
        int width;  // of `number` in bytes, or 0 if it was a part of the first byte
        uint64_t number;
    };

    void refuse() { in_.damaged("a JSON document is invalid"); }
    void check_size() {
        if (out_.size() > bytes_max_) in_.stop({Errc::Limit, "a JSON document is too long"});
    }

    Head head() {
        constexpr int kOneByte = 24, kEightBytes = 27;
        const uint8_t first = in_.u8();
        const auto major = static_cast<Major>(first >> 5);
        const int rest = first & 31;
        if (rest > kEightBytes) refuse();
        if (rest < kOneByte || rest > kEightBytes) return {major, 0, static_cast<uint64_t>(rest)};
        const int width = 1 << (rest - kOneByte);
        return {major, width, in_.big(width)};
    }

    void value(int depth) {
        constexpr int kDepthMost = 128;
        const Head item = head();
        if (depth == kDepthMost) return refuse();
        switch (item.major) {
            case Major::Unsigned:
                out_ += std::to_string(item.number);
                break;
            case Major::Negative:
                if (item.number > INT64_MAX) return refuse();
                out_ += std::to_string(-1 - static_cast<int64_t>(item.number));
                break;
            case Major::Bytes:
            case Major::Text:
                string(item);
                break;
            case Major::Array:
            case Major::Map:
                container(item, depth);
                break;
            case Major::Tag:
                typed_array(item.number);
                break;
            case Major::Simple:
                simple(item);
        }
        check_size();
    }

    void string(const Head& item) {
        std::string text;
        in_.raw(item.number, text);
        if (item.major != Major::Text || !json::is_utf8(text)) return refuse();
        json::append_string_token(out_, text);
    }

    void container(const Head& item, int depth) {
        const bool is_map = item.major == Major::Map;
        out_ += is_map ? '{' : '[';
        for (uint64_t i = 0; i < item.number && in_.ok(); ++i) {
            if (i > 0) out_ += ',';
            if (is_map) {
                string(head());
                out_ += ':';
            }
            value(depth + 1);
        }
        out_ += is_map ? '}' : ']';
    }

    void simple(const Head& item) {
        constexpr uint64_t kFalse = 20;
        constexpr std::string_view kWords[] = {"false", "true", "null"};
        if (item.width == 2) return real(half_value(item.number, kHalf));
        if (item.width == 4) return real(std::bit_cast<float>(static_cast<uint32_t>(item.number)));
        if (item.width == 8) return real(std::bit_cast<double>(item.number));
        if (item.number - kFalse >= std::size(kWords)) return refuse();
        out_ += kWords[item.number - kFalse];
    }

    void real(double number) {
        std::isfinite(number) ? json::append_real_token(out_, number) : refuse();
    }

    // The tags of little-endian arrays. The last one is RedisJSON's own.
    void typed_array(uint64_t tag) {
        enum class Form : uint8_t { Unsigned, Signed, Half, BrainHalf, Float, Double };
        struct Row {
            uint64_t tag;
            int width;
            Form form;
        };
        using enum Form;
        constexpr Row kRows[] = {{64, 1, Unsigned}, {69, 2, Unsigned}, {70, 4, Unsigned},
                                 {71, 8, Unsigned}, {72, 1, Signed},   {77, 2, Signed},
                                 {78, 4, Signed},   {79, 8, Signed},   {84, 2, Half},
                                 {85, 4, Float},    {86, 8, Double},   {0x10000, 2, BrainHalf}};
        const Row* row = std::ranges::find(kRows, tag, &Row::tag);
        const Head bytes = head();
        if (row == std::end(kRows) || bytes.major != Major::Bytes || bytes.number % row->width != 0)
            return refuse();
        out_ += '[';
        for (uint64_t i = 0; i < bytes.number / row->width && in_.ok(); ++i) {
            if (i > 0) out_ += ',';
            if (row->form == Unsigned)
                out_ += std::to_string(in_.little(row->width));
            else if (row->form == Signed)
                out_ += std::to_string(in_.little_signed(row->width));
            else if (row->form == Double)
                real(std::bit_cast<double>(in_.little(8)));
            else if (row->form == Float)
                real(as_printed(std::bit_cast<float>(static_cast<uint32_t>(in_.little(4))),
                                std::chars_format::scientific));
            else
                real(shown_half(in_.little(2), row->form == Half ? kHalf : kBrainHalf));
            check_size();
        }
        out_ += ']';
    }

    Input in_;
    const size_t bytes_max_;
    std::string out_;
};

}  // namespace

Type type_of_module(uint64_t id) {
    const uint64_t version = id % kModuleVersions;
    const bool is_known = version >= kFirstTextVersion && version <= kCborVersion;
    return is_known && id / kModuleVersions == kDocumentModule / kModuleVersions ? Type::Json
                                                                                 : Type::Module;
}

Result<std::string> text_of_cbor(std::string_view cbor, size_t bytes_max) {
    return CborReader(cbor, bytes_max).text();
}

void read_module_value(Input& in, uint64_t id, const Visitor& visit) {
    if (type_of_module(id) != Type::Json) return skip_module_data(in);
    if (in.length() != kModuleString) return in.damaged("a JSON document is missing");
    std::string text;
    const bool fits = in.string(text);
    skip_module_data(in);
    if (!fits || !in.ok()) return;
    if (id % kModuleVersions == kCborVersion) {
        auto converted = text_of_cbor(text, in.bytes_max());
        if (!converted && converted.error().code == Errc::Limit) return in.note_too_long();
        if (!converted) return in.damaged("a JSON document is invalid");
        text = std::move(*converted);
    }
    if (!visit({.value = text})) in.stop({Errc::Cancelled, "the reading was ended"});
}

}  // namespace asterias::rdb
