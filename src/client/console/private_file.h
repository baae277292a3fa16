// client/console/private_file.h: the files that a command reads whole, and those that only their
// owner may read. The calls block, and errors name the file. Threading: any thread.
#pragma once

#include <string>

#include "base/result.h"
#include "client/console/limits.def"

namespace asterias::app {

// Reads a file, or standard input for `-`. It stops soon behind `bytes_max`, so the caller sees
// that an input is too long. Errors: InvalidArgument.
Result<std::string> read_input(const std::string& path, size_t bytes_max);
// Errors: NotFound, InvalidArgument.
Result<std::string> read_small_file(const std::string& path);
// Replaces the file as a whole and durably, with mode 0600. If its directory is missing, that is
// made with mode 0700. Errors: Io.
Result<void> write_private_file(const std::string& path, std::string_view content);

}  // namespace asterias::app
