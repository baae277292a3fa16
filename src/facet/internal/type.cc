// What the collection of a facet does for commands on any key.
#include "base/check.h"
#include "core/collection/type_operations.h"

namespace asterias::kv {
namespace {

// Only a forged backup can put it where DUMP finds it.
void visit_internal(Run&, const Record& record, const rdb::Visitor&) {
    CHECK(record.type != Type::Internal, "the collection of a facet has no form in Redis");
}

}  // namespace

const TypeOperations& internal_operations() {
    static constexpr TypeOperations kOperations{
        .encoding = [](const Record&) -> std::string_view { return "raw"; },
        .element_bytes = member_bytes,
        .dumped_as = rdb::Type::String,
        .visit = visit_internal,
    };
    return kOperations;
}

}  // namespace asterias::kv
