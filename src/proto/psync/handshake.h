// proto/psync/handshake.h: the answer to PSYNC, and the frame of the snapshot behind it.
//
//     +FULLRESYNC {history} {offset}     ${length}{snapshot}  or  $EOF:{mark}{snapshot}{mark}
//     +CONTINUE [history]
//
// A Redis that is still busy sends empty lines before both. The parsers take bytes from the front
// of `input`, in pieces of any size. Errors: Corrupt. Threading: one owner each.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/result.h"

namespace asterias::psync {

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

}  // namespace asterias::psync
