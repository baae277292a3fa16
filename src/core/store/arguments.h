// core/store/arguments.h: what commands share when they parse their arguments.
#pragma once

#include <optional>

#include "core/store/op.h"
#include "core/store/reply/reply.h"

namespace asterias::kv {

class Run;

// Redis' string2ll: the canonical decimal form and nothing else.
bool parse_integer(std::string_view text, int64_t& out);
// What strtold takes as a whole, without blanks before it; also "0x10", "1e3" and "inf", not "nan".
bool parse_float(std::string_view text, long double& out);
// Seventeen digits behind the point, without the zeros at the end.
Bytes float_text(long double value);

// For the commands of data types, which parse their own arguments.
inline constexpr std::string_view kSyntaxError = "ERR syntax error";
inline constexpr std::string_view kNotInteger = "ERR value is not an integer or out of range";
inline constexpr std::string_view kNotFloat = "ERR value is not a valid float";
inline constexpr std::string_view kOverflow = "ERR increment or decrement would overflow";
inline constexpr std::string_view kNoNumber = "ERR increment would produce NaN or Infinity";
inline constexpr std::string_view kOutOfRange = "ERR value is out of range";
// `lower` in any case.
bool is_word(const Bytes& argument, std::string_view lower);
Reply error_of(std::string_view text);
Reply wrong_arity(const Run& run);
// Returns an error if the timeout of a blocking command is invalid. The door does the waiting.
std::optional<Reply> timeout_error(const Bytes& argument);
// The argument is the name of a field or member that is too long to be part of a key.
bool is_too_long(const Bytes& name);
inline constexpr std::string_view kNameTooLong =
    "ERR the name of a field or member is longer than 65536 bytes (member-bytes-max)";

// The error text of a deadline that cannot be.
Reply invalid_expire(const CommandView& command);

}  // namespace asterias::kv
