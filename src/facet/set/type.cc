// What a set does for commands on any key, and for the leader.
#include "core/collection/type_operations.h"
#include "facet/set/set.h"

namespace asterias::kv {
namespace {

void visit_set(Run& run, const Record&, const rdb::Visitor& visit) {
    Set(run, 0).members().visit([&](const Member& member) { return visit({member.name.view()}); });
}

Result<> fill_set(Run& run, const rdb::Dump& dump) {
    Set set(run, 0);
    TRY(dump.read(kKeyBytesMax, [&](const rdb::Element& member) {
        return set.members().put(Bytes::copy(member.name), kPresent);
    }));
    set.members().store();
    return {};
}

}  // namespace

const TypeOperations& set_operations() {
    static constexpr TypeOperations kOperations{
        .encoding = [](const Record&) -> std::string_view { return "hashtable"; },
        .element_bytes = member_bytes,
        .dumped_as = rdb::Type::Set,
        .visit = visit_set,
        .fill = fill_set,
    };
    return kOperations;
}

}  // namespace asterias::kv
