// base/text.h: bytes from outside as text for a terminal or a log. Pure.
#pragma once

#include <string>
#include <string_view>

namespace asterias {

// The length of the UTF-8 character at the front of `text`, or 0 if there is none (RFC 3629).
// Requires: `text` is not empty.
size_t character_bytes(std::string_view text);

// Replaces each byte of a control character (C0, DEL and C1), and each byte that is not UTF-8, by
// \xNN, and a newline by \n. The characters in `kept` stay. A second call changes nothing.
std::string without_controls(std::string_view bytes, std::string_view kept = "");

}  // namespace asterias
