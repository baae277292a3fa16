// client/console/private_file.h: reads whole files, and writes files that only their owner may
// read. The calls block, and errors name the file. Threading: any thread.
#pragma once

#include <string>

#include "base/result.h"
#include "client/console/limits.def"

namespace asterias::app {

// Reads a file, or standard input for `-`. Stops shortly after `bytes_max` bytes, so that the
// caller can detect an input that is too long. Errors: InvalidArgument.
Result<std::string> read_input(const std::string& path, size_t bytes_max);
// Errors: NotFound, InvalidArgument.
Result<std::string> read_small_file(const std::string& path);
// Replaces the file atomically and durably, with mode 0600. Creates a missing directory with mode
// 0700. Errors: Io.
Result<void> write_private_file(const std::string& path, std::string_view content);

}  // namespace asterias::app
