// wire/json/tokens.h: strings and numbers in the one spelling that RedisJSON prints. Two tokens in
// this spelling are equal exactly if their values are. Threading: pure functions.
#pragma once

#include <string>
#include <string_view>

namespace asterias::json {

// Escapes only quotes, backslashes and the characters below a space. Requires: `text` is UTF-8.
void append_string_token(std::string& out, std::string_view text);
// The text that such a token stands for.
std::string text_in_token(std::string_view token);

// Appends the shortest digits that read back as `number`, always with a point or an exponent:
// "3.0", "0.00001", "1e-6", "1.5e16". Requires: the number is finite.
void append_real_token(std::string& out, double number);

}  // namespace asterias::json
