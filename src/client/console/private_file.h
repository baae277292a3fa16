// client/console/private_file.h: small files that only their owner may read. Both calls block.
// Errors name the file. Threading: any thread.
#pragma once

#include <string>

#include "base/result.h"

namespace asterias::app {

inline constexpr size_t kSmallFileBytesMax = 256 * 1024;  // pem-bytes-max

// Errors: NotFound, InvalidArgument.
Result<std::string> read_small_file(const std::string& path);
// Replaces the file as a whole and durably, with mode 0600. If its directory is missing, that is
// made with mode 0700. Errors: Io.
Result<void> write_private_file(const std::string& path, std::string_view content);

}  // namespace asterias::app
