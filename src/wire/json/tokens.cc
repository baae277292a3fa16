#include "wire/json/tokens.h"

#include <algorithm>
#include <charconv>
#include <cmath>

#include "base/ascii.h"

namespace asterias::json {
namespace {

constexpr std::string_view kShortEscapes = "\"\\bfnrt", kShortEscaped = "\"\\\b\f\n\r\t";

bool needs_escape(char c) { return c == '"' || c == '\\' || static_cast<unsigned char>(c) < ' '; }

}  // namespace

void append_string_token(std::string& out, std::string_view text) {
    out += '"';
    while (true) {
        const auto plain =
            static_cast<size_t>(std::ranges::find_if(text, needs_escape) - text.begin());
        out.append(text.substr(0, plain));
        if (plain == text.size()) break;
        out += '\\';
        if (const size_t known = kShortEscaped.find(text[plain]); known != kShortEscaped.npos)
            out += kShortEscapes[known];
        else
            out.append("u00").append(to_hex(text.substr(plain, 1)));
        text.remove_prefix(plain + 1);
    }
    out += '"';
}

std::string text_in_token(std::string_view token) {
    constexpr size_t kLongEscapeBytes = 6;
    std::string text;
    if (token.size() < 2) return text;
    token = token.substr(1, token.size() - 2);
    for (size_t at = token.find('\\'); at != token.npos && at + 1 < token.size();
         at = token.find('\\')) {
        text.append(token.substr(0, at));
        token.remove_prefix(at);
        const size_t known = kShortEscapes.find(token[1]);
        const std::string_view escape = token.substr(0, known == token.npos ? kLongEscapeBytes : 2);
        unsigned code = 0;
        std::from_chars(escape.data() + 2, escape.data() + escape.size(), code, 16);
        text += known == token.npos ? static_cast<char>(code) : kShortEscaped[known];
        token.remove_prefix(escape.size());
    }
    return text.append(token);
}

void append_real_token(std::string& out, double number) {
    constexpr int kPlainFrom = -5, kPlainBelow = 16;  // the exponents that are written out
    char buffer[32];
    char* const end =
        std::to_chars(buffer, std::end(buffer), std::abs(number), std::chars_format::scientific)
            .ptr;
    char* const mark = std::find(buffer, end, 'e');
    int exponent = 0;
    std::from_chars(mark + (mark[1] == '+' ? 2 : 1), end, exponent);
    if (std::signbit(number)) out += '-';
    if (exponent < kPlainFrom || exponent >= kPlainBelow) {
        out.append(buffer, mark + 1).append(std::to_string(exponent));
        return;
    }
    const std::string_view digits(buffer, std::remove(buffer, mark, '.'));
    if (exponent < 0) {
        out.append("0.").append(static_cast<size_t>(-exponent - 1), '0').append(digits);
    } else if (const size_t whole = static_cast<size_t>(exponent) + 1; whole < digits.size()) {
        out.append(digits.substr(0, whole)).append(1, '.').append(digits.substr(whole));
    } else {
        out.append(digits).append(whole - digits.size(), '0').append(".0");
    }
}

}  // namespace asterias::json
