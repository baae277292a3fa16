// client/console/text_file.h: reads the text files that people save, such as settings, rules, users
// and keys. Data, such as a value or a message, is read unchanged by read_input().
// 1. A byte-order mark is dropped, and UTF-16 or UTF-32 with such a mark becomes UTF-8.
// 2. Lines end with \n, also if they were saved with \r\n, or all with \r.
// 3. Other bytes stay as they are, because names and passwords need not be UTF-8.
// Errors: InvalidArgument. Threading: any thread; the calls that read a file block.
#pragma once

#include <string>

#include "base/result.h"

namespace asterias::app {

inline constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";

// Returns the bytes of \n in the encoding that the beginning of `saved` announces.
std::string_view newline_of(std::string_view saved);
// Applies only rule 1. The error of this function and the next continues the name of a file.
Result<std::string> as_utf8(std::string_view saved);
// Applies all rules, and refuses a text with a zero byte.
Result<std::string> plain_text(std::string_view saved);

// Reads a file, or standard input for `-`. `limit` is the name of `bytes_max`.
Result<std::string> read_text_file(const std::string& path, size_t bytes_max,
                                   std::string_view limit);
// The same with the limit text-file-bytes-max.
Result<std::string> read_text_file(const std::string& path);

}  // namespace asterias::app
