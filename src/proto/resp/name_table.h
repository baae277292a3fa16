// proto/resp/name_table.h: finds rows of a constant table by their names, in any case: open
// addressing, filled at compile time.
#pragma once

#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/ascii.h"
#include "proto/resp/arguments.h"

namespace asterias::resp {

template <size_t kSlots>
class NameTable {
public:
    // `rows` have a `name`, lower case, each once; at most half as many as there are slots.
    template <typename Rows>
    constexpr explicit NameTable(const Rows& rows) {
        static_assert((kSlots & (kSlots - 1)) == 0);
        rows_.fill(kEmpty);
        for (size_t i = 0; i < rows.size(); ++i) {
            if (rows[i].name.size() > longest_) longest_ = rows[i].name.size();
            const uint64_t code = code_of(rows[i].name);
            size_t slot = slot_of(code);
            while (rows_[slot] != kEmpty)
                slot = (slot + 1) % kSlots;
            rows_[slot] = static_cast<uint16_t>(i);
            codes_[slot] = code;
        }
    }
    // `rows` is what the table was made of. Null: there is none.
    template <typename Rows>
    auto find(const Rows& rows, std::string_view name) const -> decltype(&rows[0]) {
        if (name.size() > longest_) return nullptr;
        const uint64_t code = code_of(name);
        for (size_t slot = slot_of(code); rows_[slot] != kEmpty; slot = (slot + 1) % kSlots) {
            const auto& row = rows[rows_[slot]];
            if (codes_[slot] == code && row.name.size() == name.size() &&
                (name.size() <= sizeof code || equals_ignoring_case(row.name, name)))
                return &row;
        }
        return nullptr;
    }

private:
    static constexpr uint16_t kEmpty = 0xffff;
    static constexpr auto kLower = [] {
        std::array<uint8_t, 256> lower{};
        for (size_t c = 0; c < lower.size(); ++c)
            lower[c] = static_cast<uint8_t>(lower_letter(static_cast<char>(c)));
        return lower;
    }();

    // Different names of one length have different codes, unless they are longer than a code.
    static constexpr uint64_t code_of(std::string_view name) {
        uint64_t code = 0;
#pragma nounroll
        for (const char c : name)
            code = std::rotl(code, 8) ^ kLower[static_cast<uint8_t>(c)];
        return code;
    }
    static constexpr size_t slot_of(uint64_t code) {
        return (code * 0x9E37'79B9'7F4A'7C15ULL) >> (64 - std::countr_zero(kSlots));
    }

    std::array<uint16_t, kSlots> rows_{};
    std::array<uint64_t, kSlots> codes_{};
    size_t longest_ = 0;
};

}  // namespace asterias::resp
