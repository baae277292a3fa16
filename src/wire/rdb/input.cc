#include "wire/rdb/input.h"

#include <algorithm>

#include "wire/rdb/format.h"

namespace asterias::rdb {
namespace {

constexpr uint8_t kEnd = 0xff;
constexpr uint64_t kUncounted = 0xffff;

}  // namespace

void Input::stop(Error error) {
    if (!ok()) return;
    status_ = std::unexpected(std::move(error));
    piece_ = piece_.substr(0, at_);
}

void Input::damaged(std::string_view what) {
    stop({Errc::Corrupt, "damaged at byte " + std::to_string(offset()) + ": " + std::string(what)});
}

uint64_t Input::checksum() const { return crc64(piece_.substr(0, at_), crc_before_); }

bool Input::refill() {
    if (!ok() || !source_) return false;
    crc_before_ = checksum();
    before_ += std::exchange(at_, 0);
    const auto next = source_();
    piece_ = next.value_or("");
    if (!next) stop(next.error());
    return !piece_.empty();
}

bool Input::more() {
    if (refill()) return true;
    stop({Errc::Corrupt, "truncated: it ends after " + std::to_string(offset()) + " bytes"});
    return false;
}

void Input::take(uint64_t count, std::string* out) {
    while (count > 0 && (at_ < piece_.size() || more())) {
        const std::string_view part = piece_.substr(at_, count);
        if (out) out->append(part);
        at_ += part.size();
        count -= part.size();
    }
}

void Input::raw(uint64_t count, std::string& out) {
    out.clear();
    take(count, &out);
}

uint64_t Input::little(int bytes) {
    uint64_t value = 0;
    for (int i = 0; i < bytes; ++i)
        value |= uint64_t{u8()} << 8 * i;
    return value;
}

int64_t Input::little_signed(int bytes) {
    const int unused = 64 - 8 * bytes;
    return static_cast<int64_t>(little(bytes) << unused) >> unused;
}

uint64_t Input::big(int bytes) {
    uint64_t value = 0;
    for (int i = 0; i < bytes; ++i)
        value = value << 8 | u8();
    return value;
}

uint64_t Input::length_from(uint8_t first) {
    if (first < kLength14) return first;
    if (first < kLength32) return (first & 0x3fu) << 8 | u8();
    if (first <= kLength64) return big(first == kLength32 ? 4 : 8);
    damaged("a length is invalid");
    return 0;
}

void Input::skip_lengths(int count) {
    for (; count > 0; --count)
        length();
}

bool Input::string(std::string& out) {
    out.clear();
    const bool fits = read_string(&out);
    too_long_ |= !fits;
    return fits && ok();
}

bool Input::read_string(std::string* out) {
    const uint8_t first = u8();
    if (first >= kInt8 && first <= kInt32) {
        const int64_t number = little_signed(1 << (first - kInt8));
        if (out) *out = std::to_string(number);
        return true;
    }
    const uint64_t stored = first == kCompressed ? length() : length_from(first);
    const uint64_t size = first == kCompressed ? length() : stored;
    if (!out || size > bytes_max_) {
        skip(stored);
        return false;
    }
    first == kCompressed ? decompress(stored, size, *out) : take(size, out);
    return true;
}

// LZF. A control byte below 32 announces that many bytes, plus one. Any other repeats earlier
// output: its upper three bits are the length (7: add the next byte), and the rest is the distance.
void Input::decompress(uint64_t packed, size_t size, std::string& out) {
    const uint64_t begin = offset();
    while (ok() && offset() - begin < packed && out.size() <= size) {
        const uint8_t control = u8();
        if (control < 32) {
            take(control + 1u, &out);
            continue;
        }
        size_t count = control >> 5;
        count += count == 7 ? u8() + 2u : 2u;
        const size_t back = ((control & 0x1fu) << 8 | u8()) + 1;
        if (back > out.size()) return damaged("a compressed string is invalid");
        for (const size_t from = out.size() - back; count > 0;) {
            const size_t part = std::min(count, out.size() - from);
            out.append(out, from, part);
            count -= part;
        }
    }
    if (offset() - begin != packed || out.size() != size)
        damaged("a compressed string has the wrong length");
}

Packed::Packed(Layout layout, std::string_view bytes) : layout_(layout), in_(bytes) {
    if (layout == Layout::Intset) {
        width_ = static_cast<int>(in_.little(4));
        if (width_ != 2 && width_ != 4 && width_ != 8) in_.damaged("width");
        stated_ = in_.little(4);
        return;
    }
    if (in_.little(4) != bytes.size()) in_.damaged("size");
    if (layout == Layout::Ziplist) in_.skip(4);  // the offset of the last entry
    if (const uint64_t count = in_.little(2); count != kUncounted) stated_ = count;
}

bool Packed::next(std::string& entry) {
    if (layout_ == Layout::Intset) {
        if (in_.at_end()) return false;
        entry = std::to_string(in_.little_signed(width_));
    } else {
        const uint8_t first = in_.u8();
        if (first == kEnd) return false;
        layout_ == Layout::Ziplist ? ziplist_entry(first, entry) : listpack_entry(first, entry);
    }
    ++read_;
    return in_.ok();
}

// {size of the previous entry, 1 or 5 bytes}{tag}{content}
void Packed::ziplist_entry(uint8_t first, std::string& entry) {
    if (first == 0xfe) in_.skip(4);
    const uint8_t tag = in_.u8();
    const auto number = [&](int64_t value) { entry = std::to_string(value); };
    if (tag < 0x40) return in_.raw(tag, entry);
    if (tag < 0x80) return in_.raw((tag & 0x3fu) << 8 | in_.u8(), entry);
    if (tag < 0xc0) return in_.raw(in_.big(4), entry);
    if (tag == 0xfe) return number(in_.little_signed(1));
    if (tag == 0xc0) return number(in_.little_signed(2));
    if (tag == 0xf0) return number(in_.little_signed(3));
    if (tag == 0xd0) return number(in_.little_signed(4));
    if (tag == 0xe0) return number(in_.little_signed(8));
    if (tag > 0xf0 && tag < 0xfe) return number(tag - 0xf1);
    in_.damaged("tag");
}

// {tag}{content}{size of these two, seven bits in a byte}
void Packed::listpack_entry(uint8_t first, std::string& entry) {
    const uint64_t begin = in_.offset() - 1;
    if (first < 0x80)
        entry = std::to_string(first);
    else if (first < 0xc0)
        in_.raw(first & 0x3fu, entry);
    else if (first < 0xe0)
        entry = std::to_string(((first & 0x0f) << 8 | in_.u8()) - (first & 0x10 ? 4096 : 0));
    else if (first < 0xf0)
        in_.raw((first & 0x0fu) << 8 | in_.u8(), entry);
    else if (first == 0xf0)
        in_.raw(in_.little(4), entry);
    else if (first <= 0xf4)
        entry = std::to_string(in_.little_signed(first == 0xf4 ? 8 : first - 0xef));
    else
        in_.damaged("tag");
    // The size does not tell how many bytes it takes: 16,383 may have a leading zero.
    const uint64_t size = in_.offset() - begin;
    uint64_t stated = 0;
    for (int bytes = 0; bytes < 5 && stated < size; ++bytes)
        stated = stated << 7 | (in_.u8() & 0x7f);
    if (stated != size) in_.damaged("size of an entry");
}

}  // namespace asterias::rdb
