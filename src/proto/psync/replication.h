// proto/psync/replication.h: what a Redis sends to a replica: the answer to PSYNC, the snapshot,
// and the stream of commands.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"

namespace asterias::psync {

// The answer to PSYNC, and the frame of the snapshot behind it.
//
//     +FULLRESYNC {history} {offset}     ${length}{snapshot}  or  $EOF:{mark}{snapshot}{mark}
//     +CONTINUE [history]
//
// A Redis that is still busy sends empty lines before both. The parsers take bytes from the front
// of `input`, in pieces of any size. Errors: Corrupt. Threading: one owner each.

// The whole text as a decimal number below 2^62, to which offsets can be added.
std::optional<uint64_t> parse_count(std::string_view text);

class LineParser {
public:
    // The next line that is not empty, without its end, or nothing if the input is used up.
    Result<std::optional<std::string>> next(std::string_view& input);

private:
    std::string line_;
};

struct Answer {
    enum class Kind : uint8_t {
        Snapshot,   // a snapshot follows, and then the writes behind `offset`
        Continues,  // the writes follow that were asked for
        NotYet,     // Redis is loading or busy
        Refused,
    };
    Kind kind = Kind::Refused;
    std::string history{};  // the replication ID; empty if Continues keeps it
    uint64_t offset = 0;
};
Result<Answer> parse_answer(std::string_view line);

class SnapshotParser {
public:
    // Returns the bytes of the snapshot that it has found. It takes none behind the snapshot.
    Result<std::string> next(std::string_view& input);
    bool is_complete() const { return has_head_ && left_ == 0 && mark_.empty(); }
    // 0 if Redis does not say it.
    uint64_t length() const { return length_; }

private:
    Result<> parse_head(std::string_view line);
    std::string until_mark(std::string_view& input);

    LineParser head_;
    bool has_head_ = false;
    uint64_t length_ = 0, left_ = 0;
    std::string mark_;
    std::string held_;  // bytes that may be the beginning of the mark
};

// The commands that a Redis sends to a replica, each an array of strings. Redis numbers the bytes
// of this stream, and a replica resumes by that offset.
//
// 1. The commands and their offsets do not depend on how the input is cut into pieces.
// 2. Memory grows only with bytes that have arrived. A word above the limit is passed over, so a
//    command of any size can be read.
// Errors: Corrupt. Threading: one owner.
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
