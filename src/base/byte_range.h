// base/byte_range.h: a part of a value. By default it is the whole value.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "base/bytes.h"

namespace asterias {

struct ByteRange {
    size_t offset = 0, bytes = SIZE_MAX;

    // These two leave out what lies beyond the end of the value.
    ByteRange within(size_t size) const {
        const size_t first = std::min(offset, size);
        return {first, std::min(bytes, size - first)};
    }
    Bytes of(const Bytes& value) const {
        const ByteRange part = within(value.size());
        return value.slice(part.offset, part.bytes);
    }
};

}  // namespace asterias
