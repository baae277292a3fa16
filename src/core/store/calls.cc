#include "core/store/calls.h"

#include <array>

#include "core/store/facet.h"

namespace asterias::kv {

namespace {

// The flags of the rows that matter here.
constexpr uint32_t kWrite = 1, kDenyOom = 2, kUnnamedKeys = 4, kWholeStrings = 1u << 20,
                   kRefusesQuietly = 1u << 21;
[[maybe_unused]] constexpr uint32_t kReadOnly = 0, kFast = 0, kBlocking = 0, kMovableKeys = 0,
                                    kNoScript = 0, kDangerous = 0, kLoading = 0, kStale = 0,
                                    kAdmin = 0, kSkipSlowlog = 0;

// `words` counts the name of the command, and the number of its keys if there is one.
constexpr CallSize least_size(int words, int first, int last, int step, int count_at) {
    const int end = last < 0 ? words + last : last;
    const int keys = (first ? (end - first) / step + 1 : 0) + (count_at ? 1 : 0);
    const int values = words - 1 - (count_at ? 1 : 0) - keys;
    return {static_cast<size_t>(keys), static_cast<size_t>(values)};
}

constexpr std::array<CallRow, kCallNumbersMax> kRows = [] {
    std::array<CallRow, kCallNumbersMax> rows{};
#define ROW(n, id, name, arity, flags, first, last, step, count_at, level, ...)           \
    if ((n) != 0 && rows[n].number) throw "a number is given once";                       \
    rows[n] = {n,                                                                         \
               name,                                                                      \
               ((flags) & kWrite) != 0,                                                   \
               ((flags) & kDenyOom) != 0,                                                 \
               ((flags) & kUnnamedKeys) != 0,                                             \
               ((flags) & kWholeStrings) != 0,                                            \
               Level::level,                                                              \
               least_size((arity) < 0 ? -(arity) : (arity), first, last, step, count_at), \
               ((flags) & kRefusesQuietly) != 0};
#define FACET_ROW(n, name, flags, values) \
    ROW(n, , name, 2 + (values), flags, 1, 1, 1, 0, Sections, )
#include "facet/all/commands.def"
    return rows;
}();

}  // namespace

const CallRow* find_call(int64_t number) {
    if (number < 0 || number >= kCallNumbersMax || !kRows[static_cast<size_t>(number)].number)
        return nullptr;
    return &kRows[static_cast<size_t>(number)];
}

Command facet_call(Facet facet, int64_t number, std::vector<Bytes> values) {
    return {.op = Op::Call,
            .facet = facet,
            .database = kFacetDatabase,
            .number = number,
            .keys = {kFacetKey},
            .values = std::move(values)};
}

}  // namespace asterias::kv
