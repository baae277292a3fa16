// facet/chunk/code.h: how a bucket stores its large chunks. Threading: values.
#pragma once

#include <algorithm>
#include <string>

#include "wire/members.h"

namespace asterias::chunk {

// A chunk is cut into `data` fragments, and `parity` more are computed. Any `data` of them give the
// chunk. Without data fragments, the chunk passes through the log, and lies in its group.
struct Code {
    static constexpr size_t kDataMost = 12, kParityMost = 3;

    uint8_t data = 0, parity = 0;

    bool is_log() const { return data == 0; }
    size_t width() const { return size_t{data} + parity; }
    bool is_valid() const { return data <= kDataMost && parity <= (is_log() ? 0 : kParityMost); }
    // Returns the code for at most that many nodes. Parity is given up last. Requires: nodes > 0.
    Code within(size_t nodes) const {
        if (width() <= nodes) return *this;
        const size_t kept = std::min<size_t>(parity, nodes - 1);
        return {static_cast<uint8_t>(nodes - kept), static_cast<uint8_t>(kept)};
    }
    bool operator==(const Code&) const = default;
    WIRE_FIELDS(data, parity)
};
inline constexpr Code kWholeCopies{1, 2};

// The texts are "log", "copies", and such as "4+2".
std::string text_of(Code code);
std::optional<Code> code_in(std::string_view text);

}  // namespace asterias::chunk
