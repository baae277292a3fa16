#include "core/store/calls.h"

#include <algorithm>
#include <array>
#include <charconv>

#include "core/store/command.h"

namespace asterias::kv {

namespace {

// The flags that the rows of commands.def use. Flags that this file ignores are 0.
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
    rows[n] = {n,                                                                         \
               name,                                                                      \
               ((flags) & kWrite) != 0,                                                   \
               ((flags) & kDenyOom) != 0,                                                 \
               ((flags) & kUnnamedKeys) != 0,                                             \
               ((flags) & kWholeStrings) != 0,                                            \
               Level::level,                                                              \
               least_size((arity) < 0 ? -(arity) : (arity), first, last, step, count_at), \
               ((flags) & kRefusesQuietly) != 0};
#define FACET_ROW(n, name, flags, values, level) \
    ROW(n, , name, 2 + (values), flags, 1, 1, 1, 0, level, )
#include "facet/all/commands.def"
#define FATAL_PREFIX(prefix)   \
    for (CallRow & row : rows) \
        row.errors_are_fatal |= row.name.starts_with(prefix);
#include "facet/all/commands.def"
    return rows;
}();

// A call number that is used twice becomes a duplicate case here, and fails to compile.
constexpr bool is_given(int64_t number) {
    switch (number) {
#define CALL_ID(n, id) case n:
#include "facet/all/commands.def"
        case kPositionCall:
        case std::to_underlying(LeaseStep::Renew):
        case std::to_underlying(LeaseStep::Look):
        case std::to_underlying(LeaseStep::Note):
            return true;
        default:
            return false;
    }
}
static_assert(!is_given(0), "the number 0 stands for no call");

constexpr auto kTimerCalls = [] {
    std::array<int64_t, kFacetRows.size()> numbers{};
    for (size_t i = 0; i < numbers.size(); ++i) {
        if (kFacetRows[i].timer_call.empty()) continue;
        const auto* row = std::ranges::find(kRows, kFacetRows[i].timer_call, &CallRow::name);
        if (row == kRows.end()) throw "the timer call of a facet has a row";
        numbers[i] = row->number;
    }
    return numbers;
}();

}  // namespace

const CallRow* find_call(int64_t number) {
    if (number < 0 || number >= kCallNumbersMax || !kRows[static_cast<size_t>(number)].number)
        return nullptr;
    return &kRows[static_cast<size_t>(number)];
}

int64_t timer_call_of(Facet facet) { return kTimerCalls[row_index_of(facet)]; }

std::string keyspace_name(Facet facet) {
    std::string name(row_of(facet).keyspace);
    if (!is_numbered(facet)) return name;
    if (!is_of_application(facet)) return name + std::to_string(bulk_number_of(facet) + 1);
    return name + std::to_string(application_of(facet)) + "." +
           std::to_string(bulk_number_of(facet) % kOwnGroups + 1);
}

Facet facet_of(std::string_view keyspace) {
    if (!keyspace.starts_with('@')) return Facet::None;
    const size_t dot = keyspace.find('.');
    const std::string_view stem = dot == keyspace.npos ? keyspace : keyspace.substr(0, dot + 1);
    const auto* row = std::ranges::find(kFacetRows, stem, &FacetRow::keyspace);
    if (row == kFacetRows.end()) return Facet::None;
    if (!is_numbered(row->facet)) return row->facet;
    const auto number_in = [](std::string_view digits) {
        size_t number = 0;
        const auto end = std::from_chars(digits.begin(), digits.end(), number).ptr;
        return digits.starts_with('0') || end != digits.end() ? 0 : number;
    };
    const size_t last_dot = keyspace.rfind('.'), number = number_in(keyspace.substr(last_dot + 1));
    GroupRange range{is_bulk(row->facet) ? kBulkGroupsMax : kQueueGroupsMax};
    if (last_dot != dot) {
        const size_t block = number_in(keyspace.substr(dot + 1, last_dot - dot - 1));
        if (!is_application_database(block) || block % kApplicationDatabases != 0)
            return Facet::None;
        range = own_groups(static_cast<uint16_t>(block));
        if (!is_bulk(row->facet)) range.count = 1;
    }
    if (number < 1 || number > range.count) return Facet::None;
    return bulk_group(row->facet, range.first + number - 1);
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
