// client/console/secret.h: words that must not be seen. Threading: one thread.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/result.h"

namespace asterias::app {

// A line of `fd`, as password_in() returns it. On a terminal `prompt` is shown on standard error
// and what is typed is not;
// nothing: Ctrl-C, or the end of the input.
std::optional<std::string> read_secret(int fd, const std::string& prompt);
// The same from the terminal of this process; nothing, too, if it has none.
std::optional<std::string> ask_secret(const std::string& prompt);
// Returns the first line of a file in UTF-8, without a byte-order mark and its line end.
Result<std::string> password_in(const std::string& path);
// Returns that line in the encoding of the file, for spellings_of().
Result<std::string> secret_in(const std::string& path);
// Returns the passphrase as a person would type it, and then the forms in which 0.3.0 may have read
// it. That version took a byte-order mark, UTF-16, or a variable's carriage return as a part of it.
std::vector<std::string> spellings_of(const std::string& passphrase);

}  // namespace asterias::app
