// tool/mapreduce/lines.h: lines as Hadoop Streaming has them, and streams of lines.
// Threading: pure functions; a buffer or a source belongs to one thread.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "base/result.h"

namespace asterias::mapreduce {

// Returns the next bytes, which are valid until the next call, or none at the end.
using Source = std::move_only_function<Result<std::string_view>()>;
// Receives whole lines, each with its newline.
using Sink = std::function<Result<>(std::string_view lines)>;

// The key ends at the first tab. A line without a tab is all key.
inline std::string_view key_of(std::string_view line) { return line.substr(0, line.find('\t')); }
// Orders lines by the bytes of their keys, and then by those of the rest.
bool comes_before(std::string_view first, std::string_view second);

// Joins pieces of a stream to whole lines.
class LineBuffer {
public:
    // Returns the lines that are whole now, which are valid until the next call. An empty piece
    // ends the stream, and its last line gets a newline. Errors: Limit.
    Result<std::string_view> add(std::string_view piece);

private:
    std::string bytes_;
    size_t returned_ = 0;
};

// As in Hadoop, a line ends with LF, CR LF or CR. Each becomes LF.
Source with_plain_newlines(Source text);
// The bytes of `text` as whole lines.
Source lines_of_text(Source text);

// Returns at least one byte at this offset, and at most `length`, or none at the end of the file.
using ReadAt = std::move_only_function<Result<std::string_view>(uint64_t offset, size_t length)>;
struct ByteRange {
    uint64_t begin = 0, end = 0;
};
// The bytes of the lines that begin in the range. So adjacent ranges share no line and lose none.
Source text_in_range(ReadAt read, ByteRange range);

}  // namespace asterias::mapreduce
