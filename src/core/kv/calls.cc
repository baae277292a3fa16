#include "core/kv/calls.h"

#include <array>

#include "core/kv/evaluation.h"

namespace asterias::kv {

#define DATA_COMMAND(number, function, ...) Reply function(Run& run);
#include "wire/data_commands.def"
#undef DATA_COMMAND

namespace {

// The flags of the rows that matter here.
constexpr uint32_t kWrite = 1, kDenyOom = 2, kUnnamedKeys = 4;
[[maybe_unused]] constexpr uint32_t kReadOnly = 0, kFast = 0, kBlocking = 0, kMovableKeys = 0,
                                    kNoScript = 0, kDangerous = 0;

constexpr int64_t kNumbersMax = 256;

// `words` counts the name of the command, and the number of its keys if there is one.
constexpr CallSize least_size(int words, int first, int last, int step, int count_at) {
    const int end = last < 0 ? words + last : last;
    const int keys = (first ? (end - first) / step + 1 : 0) + (count_at ? 1 : 0);
    const int values = words - 1 - (count_at ? 1 : 0) - keys;
    return {static_cast<size_t>(keys), static_cast<size_t>(values)};
}

constexpr std::array<CallRow, kNumbersMax> kRows = [] {
    std::array<CallRow, kNumbersMax> rows{};
#define DATA_COMMAND(number, function, id, name, arity, flags, first, last, step, count_at, level, \
                     ...)                                                                          \
    if (rows[number].evaluate) throw "a number is given once";                                     \
    rows[number] = {number,                                                                        \
                    name,                                                                          \
                    ((flags) & kWrite) != 0,                                                       \
                    ((flags) & kDenyOom) != 0,                                                     \
                    ((flags) & kUnnamedKeys) != 0,                                                 \
                    Level::level,                                                                  \
                    least_size((arity) < 0 ? -(arity) : (arity), first, last, step, count_at),     \
                    &function};
#include "wire/data_commands.def"
#undef DATA_COMMAND
    return rows;
}();

}  // namespace

const CallRow* find_call(int64_t number) {
    if (number < 0 || number >= kNumbersMax || !kRows[static_cast<size_t>(number)].evaluate)
        return nullptr;
    return &kRows[static_cast<size_t>(number)];
}

}  // namespace asterias::kv
