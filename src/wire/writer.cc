#include "wire/writer.h"

#include <bit>

namespace asterias::wire {

Writer& Writer::long_varint(uint64_t v) {
    uint8_t* at = out_.extend((std::bit_width(v) + 6) / 7);
    for (; v >= 0x80; v >>= 7)
        *at++ = static_cast<uint8_t>(v | 0x80);
    *at = static_cast<uint8_t>(v);
    return *this;
}

void Writer::link(const Bytes& bytes) {
    varint(bytes.size());
    links_->push_back({out_.size(), bytes});
    linked_bytes_ += bytes.size();
}

}  // namespace asterias::wire
