// The reader of JSON: recursive descent, with a bound on the depth.
#include <charconv>

#include "wire/json/json.h"

namespace asterias::json {
namespace {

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

Result<Value> parse(const Bytes& text) { return Reader(text).document(); }

}  // namespace asterias::json
