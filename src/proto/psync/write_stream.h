// proto/psync/write_stream.h: the commands that a Redis sends to a replica, each an array of
// strings. Redis numbers the bytes of this stream, and a replica resumes by that offset.
//
// 1. The commands and their offsets do not depend on how the input is cut into pieces.
// 2. Memory grows only with bytes that have arrived. A word above the limit is passed over, so a
//    command of any size can be read.
// Errors: Corrupt. Threading: one owner.
#pragma once

#include <vector>

#include "proto/psync/handshake.h"

namespace asterias::psync {

struct Command {
    std::vector<std::string> words;  // at least one
    uint64_t end = 0;                // the offset of its last byte
    bool is_whole = true;            // else words that were too long are empty
    bool operator==(const Command&) const = default;
};

class WriteStream {
public:
    // `offset` is that of the byte before the input.
    WriteStream(uint64_t offset, size_t word_bytes_max)
        : offset_(offset), word_bytes_max_(word_bytes_max) {}

    // Takes bytes from the front of `input`. Returns nothing if the input is used up.
    Result<std::optional<Command>> next(std::string_view& input);

private:
    Result<> read_count(std::string_view& input);
    Result<> read_word(std::string_view& input);

    uint64_t offset_;
    const size_t word_bytes_max_;
    LineParser line_;
    Command command_;
    uint64_t words_left_ = 0;
    uint64_t bytes_left_ = 0;  // of the word, with the line end behind it
    bool keeps_word_ = false;
};

}  // namespace asterias::psync
