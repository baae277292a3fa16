// tool/mapreduce/forms.h: finds the text in a file or a stream by its first bytes.
// 1. gzip and zstd are unpacked, UTF-16 and UTF-32 become UTF-8, and a byte-order mark is dropped.
// 2. Other known formats are refused by name. All other bytes are text, and pass unchanged.
// 3. The name of a file counts only for a format that has no signature.
// Threading: a source belongs to one thread.
#pragma once

#include "tool/mapreduce/lines.h"

namespace asterias::mapreduce {

struct OpenedText {
    Source text;        // its error is InvalidArgument if the bytes are damaged or cut off
    size_t layers = 0;  // of compression and encoding; without any, the file can be cut at a line
};

// It reads the beginning of `bytes`. Errors: InvalidArgument, and those of the source.
Result<OpenedText> open_text(Source bytes, std::string_view name);

}  // namespace asterias::mapreduce
