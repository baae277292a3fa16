// wire/json/json.h: reads JSON, and writes bytes as JSON. Reference: RFC 8259, RFC 4648.
// 1. A string without escapes is a slice of the input, and a number keeps its digits.
// 2. Memory and depth are bounded by the two constants below.
// Threading: pure functions.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "wire/json/limits.def"

namespace asterias::json {

struct Value {
    enum class Kind : uint8_t { Null, Boolean, Number, String, Array, Object };
    Kind kind = Kind::Null;
    Bytes text;                // a string as UTF-8, or the source text of any other scalar
    std::vector<Value> items;  // an array's elements, or an object's alternating names and values

    // Returns the object's member `name`, or null.
    const Value* find(std::string_view name) const;
    bool has(std::string_view name) const { return find(name) != nullptr; }

    // The getters read a member of an object. They serve replies of older and newer nodes, so a
    // member that is missing, null or of another kind reads as empty, 0 or false.
    const Value& operator[](std::string_view name) const [[clang::lifetimebound]];
    std::string string(std::string_view name) const;  // also gives a number or boolean as text
    uint64_t number(std::string_view name) const;     // drops the fractional part
    double decimal(std::string_view name) const;
    bool boolean(std::string_view name) const;
    std::span<const Value> array(std::string_view name) const [[clang::lifetimebound]];
};

// Errors: InvalidArgument, with the position and what was expected there.
Result<Value> parse(const Bytes& text);
// Returns the parsed document, or a null value if `text` is not JSON.
Value parse_or_null(std::string_view text);

bool is_utf8(std::string_view bytes);
// Returns a JSON string for display. Each byte that is not UTF-8 becomes U+FFFD. All control
// characters are escaped, so that the string cannot control a terminal.
std::string quoted(std::string_view text);
void append_text(std::string& out, std::string_view text);
// Appends data without loss: a string if it is UTF-8, else {"base64":"..."}.
void append_bytes(std::string& out, std::string_view bytes);
// Appends a JSON number, or a string if the integer is too large to be exact as a double.
void append_integer(std::string& out, int64_t number);

std::string to_base64(std::string_view bytes);
// Accepts the standard and URL-safe alphabets, with or without padding and line breaks.
std::optional<std::string> from_base64(std::string_view text);

}  // namespace asterias::json
