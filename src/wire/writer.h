// wire/writer.h: the counterpart of wire/reader.h.
#pragma once

#include <cstdint>
#include <cstring>
#include <vector>

#include "base/bytes.h"

namespace asterias::wire {

class Writer {
public:
    // Large bytes that belong at an offset of the output, and that were not copied there.
    struct Link {
        size_t offset;
        Bytes bytes;
    };
    static constexpr size_t kLinkBytes = size_t{16} * 1024;

    explicit Writer(size_t capacity = 64) : out_(capacity) {}
    // From now on, bytes() adds a large Bytes to `links`, which outlives the writing.
    void link_into(std::vector<Link>& links) { links_ = &links; }
    size_t linked_bytes() const { return linked_bytes_; }

    Writer& u8(uint8_t v) { return fixed(v); }
    Writer& u16(uint16_t v) { return fixed(v); }
    Writer& u32(uint32_t v) { return fixed(v); }
    Writer& u64(uint64_t v) { return fixed(v); }
    Writer& varint(uint64_t v) { return v < 0x80 ? u8(static_cast<uint8_t>(v)) : long_varint(v); }
    Writer& bytes(std::string_view text) {
        varint(text.size());
        out_.append(text);
        return *this;
    }
    Writer& bytes(const Bytes& b) {
        if (b.size() < kLinkBytes || !links_) return bytes(b.view());
        link(b);
        return *this;
    }
    Writer& raw(std::string_view text) {
        out_.append(text);
        return *this;
    }

    size_t size() const { return out_.size(); }
    std::string_view view() const { return out_.view(); }
    // Overwrites what was written before at `offset`.
    void patch(size_t offset, std::string_view text) {
        std::memcpy(out_.data() + offset, text.data(), text.size());
    }
    Bytes take() { return out_.take(); }

private:
    template <typename T>
    Writer& fixed(T v) {
        std::memcpy(out_.extend(sizeof v), &v, sizeof v);
        return *this;
    }
    Writer& long_varint(uint64_t v);
    void link(const Bytes& bytes);

    BytesBuilder out_;
    std::vector<Link>* links_ = nullptr;
    size_t linked_bytes_ = 0;
};

}  // namespace asterias::wire
