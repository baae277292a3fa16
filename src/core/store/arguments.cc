#include "core/store/arguments.h"

#include <charconv>
#include <cmath>
#include <cstdio>
#include <cstdlib>

#include "base/ascii.h"
#include "core/store/calls.h"
#include "core/store/run.h"

namespace asterias::kv {

bool parse_integer(std::string_view text, int64_t& out) {
    const bool negative = text.starts_with('-');
    const std::string_view digits = text.substr(negative);
    if (digits.empty() || digits.size() > 19 || (digits[0] == '0' && text.size() > 1)) return false;
    uint64_t value = 0;  // 19 digits cannot overflow it
    for (const char c : digits) {
        const auto digit = static_cast<unsigned>(c - '0');
        if (digit > 9) return false;
        value = value * 10 + digit;
    }
    if (value - negative > INT64_MAX) return false;
    out = static_cast<int64_t>(negative ? -value : value);
    return true;
}

bool parse_float(std::string_view text, long double& out) {
    char buffer[5 * 1024];  // the largest long double has 4,933 digits
    if (text.empty() || text.size() >= sizeof buffer) return false;
    const char c = text[0];
    if (c == ' ' || (c >= '\t' && c <= '\r')) return false;
    text.copy(buffer, text.size());
    buffer[text.size()] = 0;
    char* end = nullptr;
    errno = 0;
    out = std::strtold(buffer, &end);
    if (static_cast<size_t>(end - buffer) != text.size() || std::isnan(out)) return false;
    const bool lost = std::isinf(out) || std::fpclassify(out) == FP_ZERO;
    return errno != ERANGE || !lost;
}

Bytes float_text(long double value) {
    char text[5 * 1024];
    auto size = static_cast<size_t>(std::snprintf(text, sizeof text, "%.17Lf", value));
    while (text[size - 1] == '0')
        --size;
    if (text[size - 1] == '.') --size;
    const std::string_view shown(text, size);
    return Bytes::copy(shown == "-0" ? "0" : shown);
}

bool is_word(const Bytes& argument, std::string_view lower) {
    return std::ranges::equal(argument.view(), lower, {}, lower_letter);
}

Reply error_of(std::string_view text, errors::Kind specific) {
    return Reply::error(Bytes::copy(text), specific);
}

Reply wrong_arity(const Run& run) {
    const std::string name(find_call(run.c.number)->name);
    return error_of("ERR wrong number of arguments for '" + name + "' command");
}

// A timeout above about 292 million years counts as negative, because it overflows in Redis.
std::optional<Reply> timeout_error(const Bytes& argument) {
    constexpr long double kEnd = 9223372036854775808.0L;
    long double seconds = 0;
    if (!parse_float(argument.view(), seconds))
        return Reply::error("ERR timeout is not a float or out of range");
    const long double ms = std::ceil(seconds * 1000);
    if (ms < 0 || ms >= kEnd) return Reply::error("ERR timeout is negative");
    return std::nullopt;
}

Reply invalid_expire(const CommandView& command) {
    static constexpr std::array<std::string_view, kLastVerb + 1> kTexts = {
        "ERR invalid expire time in 'set' command",
        "ERR invalid expire time in 'setex' command",
        "ERR invalid expire time in 'psetex' command",
        "ERR invalid expire time in 'getex' command",
        "ERR invalid expire time in 'expire' command",
        "ERR invalid expire time in 'pexpire' command"};
    const auto verb = static_cast<uint64_t>(command.number2);
    return Reply::error(kTexts[verb < kTexts.size() ? verb : 0]);
}

bool is_too_long(const Bytes& name) { return name.size() > kKeyBytesMax; }

}  // namespace asterias::kv
