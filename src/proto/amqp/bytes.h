// proto/amqp/bytes.h: the big-endian integers and the strings of AMQP. A Reader never reads past
// its end. On bad bytes it turns failed and returns zeros, so the caller asks ok() once.
#pragma once

#include <algorithm>

#include "base/bytes.h"

namespace asterias::amqp {

inline constexpr size_t kShortTextBytesMax = 255;

class Reader {
public:
    explicit Reader(Bytes data) : data_(std::move(data)) {}

    uint8_t u8() { return static_cast<uint8_t>(number(1)); }
    uint16_t u16() { return static_cast<uint16_t>(number(2)); }
    uint32_t u32() { return static_cast<uint32_t>(number(4)); }
    uint64_t u64() { return number(8); }
    uint64_t number(size_t bytes) {
        uint64_t value = 0;
        if (has(bytes))
            for (const size_t end = at_ + bytes; at_ < end; ++at_)
                value = value << 8 | data_[at_];
        return value;
    }
    // These return slices of the input.
    Bytes raw(size_t count) {
        return has(count) && count > 0 ? data_.slice(std::exchange(at_, at_ + count), count)
                                       : Bytes();
    }
    Bytes short_text() { return raw(u8()); }
    Bytes long_text() { return raw(u32()); }
    Bytes rest() { return raw(data_.size() - at_); }

    bool ok() const { return !has_failed_; }
    bool at_end() const { return at_ == data_.size(); }
    void set_failed() {
        has_failed_ = true;
        at_ = data_.size();
    }

private:
    bool has(size_t count) {
        if (data_.size() - at_ < count) set_failed();
        return !has_failed_;
    }

    Bytes data_;
    size_t at_ = 0;
    bool has_failed_ = false;
};

class Writer {
public:
    Writer& u8(uint8_t value) { return number(value, 1); }
    Writer& u16(uint16_t value) { return number(value, 2); }
    Writer& u32(uint32_t value) { return number(value, 4); }
    Writer& u64(uint64_t value) { return number(value, 8); }
    // A count that a field of 32 bits shows as its largest value if it is larger.
    Writer& count(uint64_t value) { return number(std::min<uint64_t>(value, UINT32_MAX), 4); }
    Writer& number(uint64_t value, size_t bytes) {
        for (uint8_t* at = out_.extend(bytes); bytes > 0; value >>= 8)
            at[--bytes] = static_cast<uint8_t>(value);
        return *this;
    }
    Writer& raw(std::string_view bytes) {
        out_.append(bytes);
        return *this;
    }
    // A longer text is cut.
    Writer& short_text(std::string_view text) {
        text = text.substr(0, kShortTextBytesMax);
        return number(text.size(), 1).raw(text);
    }
    Writer& long_text(std::string_view text) { return number(text.size(), 4).raw(text); }

    std::string_view view() const { return out_.view(); }
    Bytes take() { return out_.take(); }

private:
    BytesBuilder out_{96};
};

}  // namespace asterias::amqp
