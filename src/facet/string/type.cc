// What a string does for commands on any key, and for the leader.
#include "base/check.h"
#include "core/collection/type_operations.h"
#include "facet/string/operations.h"
#include "facet/string/text.h"

namespace asterias::kv {
namespace {

std::string_view string_encoding(const Record& record) {
    int64_t number = 0;
    if (record.in_pieces || record.value_bytes() > kEmbeddedMost) return "raw";
    return parse_integer(record.value.view(), number) ? "int" : "embstr";
}

// A call is given only the beginning of a long record. The row of DUMP has kUnnamedKeys,
// to read the rest.
Bytes whole_text(Run& run, const Record& record) {
    if (record.behind == 0) return read_text(run, 0, record);
    const auto stored = run.elements.get(run.keys[0]);
    CHECK(stored.has_value(), "the view is of the same moment as the record");
    return stored->suffix(stored->size() - record.value_bytes());
}

}  // namespace

const TypeOperations& string_operations() {
    static constexpr TypeOperations kOperations{
        .encoding = string_encoding,
        .element_bytes = [](Run&, const Record& record) { return spread_size(record); },
        .dumped_as = rdb::Type::String,
        .visit =
            [](Run& run, const Record& record, const rdb::Visitor& visit) {
                visit({.value = whole_text(run, record).view()});
            },
    };
    return kOperations;
}

}  // namespace asterias::kv
