// wire/rdb/input.h: the numbers and strings of RDB, and the layouts in which Redis packs small
// entries into one string.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "base/result.h"

namespace asterias::rdb {

// The numbers and strings of RDB, read from bytes that arrive in pieces.
//
// 1. After the first error every read returns zero or nothing, so a caller checks ok() once a loop.
// 2. Memory grows only with bytes that have arrived, never with a length that they state.
// Threading: one owner.
class Input {
public:
    // Returns the next bytes, which are valid until the next call, or none at the end.
    using Source = std::function<Result<std::string_view>()>;

    // string() skips strings of more than `bytes_max`.
    explicit Input(std::string_view all, size_t bytes_max = SIZE_MAX)
        : piece_(all), bytes_max_(bytes_max) {}
    explicit Input(Source source, size_t bytes_max = SIZE_MAX)
        : source_(std::move(source)), bytes_max_(bytes_max) {}

    uint8_t u8() { return at_ < piece_.size() || more() ? static_cast<uint8_t>(piece_[at_++]) : 0; }
    // Numbers of 1 to 8 bytes.
    uint64_t little(int bytes);
    int64_t little_signed(int bytes);
    uint64_t big(int bytes);
    uint64_t length() { return length_from(u8()); }
    void raw(uint64_t count, std::string& out);
    // False after an error, and if the string was skipped.
    bool string(std::string& out);
    void skip(uint64_t count) { take(count, nullptr); }
    void skip_lengths(int count);
    void skip_string() { read_string(nullptr); }
    // Calls `each` as often as the next length says, or until an error.
    template <typename Each>
    void repeat(Each each) {
        for (uint64_t left = length(); left > 0 && ok(); --left)
            each();
    }

    // Whether string() has skipped one since the last call.
    bool take_too_long() { return std::exchange(too_long_, false); }
    void note_too_long() { too_long_ = true; }
    size_t bytes_max() const { return bytes_max_; }
    bool at_end() { return at_ == piece_.size() && !refill(); }
    uint64_t offset() const { return before_ + at_; }
    uint64_t checksum() const;  // of the bytes before offset()

    bool ok() const { return status_.has_value(); }
    const Result<>& status() const { return status_; }
    // Only the first error is kept.
    void stop(Error error);
    void damaged(std::string_view what);

private:
    bool refill();
    bool more();
    void take(uint64_t count, std::string* out);
    uint64_t length_from(uint8_t first);
    bool read_string(std::string* out);
    void decompress(uint64_t packed, size_t size, std::string& out);

    Source source_;
    std::string_view piece_;
    size_t at_ = 0;
    uint64_t before_ = 0, crc_before_ = 0;  // of the earlier pieces
    size_t bytes_max_;
    bool too_long_ = false;
    Result<> status_;
};

// The three layouts in which Redis packs many small entries into one string.
// Reference: ziplist.c, listpack.c and intset.c of Redis. Threading: one owner.
class Packed {
public:
    enum class Layout : uint8_t { Ziplist, Listpack, Intset };

    // `bytes` outlive it.
    Packed(Layout layout, std::string_view bytes);
    // The next entry, with a number as decimal text. False at the end, and after an error.
    bool next(std::string& entry);
    // After next() has returned false: the bytes were valid.
    bool is_whole() { return in_.ok() && in_.at_end() && stated_.value_or(read_) == read_; }

private:
    void ziplist_entry(uint8_t first, std::string& entry);
    void listpack_entry(uint8_t first, std::string& entry);

    const Layout layout_;
    Input in_;
    std::optional<uint64_t> stated_;  // how many entries there are
    uint64_t read_ = 0;
    int width_ = 0;  // of the numbers of an intset
};

}  // namespace asterias::rdb
