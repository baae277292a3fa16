// What a list does for commands on any key, and for the leader.
#include "core/collection/type_operations.h"
#include "facet/list/list.h"

namespace asterias::kv {
namespace {

uint64_t list_bytes(Run& run, const Record& record) {
    return sampled_bytes(run, record, Space::Elements, bytes_apart);
}

void visit_list(Run& run, const Record&, const rdb::Visitor& visit) {
    List list(run, 0);
    list.visit(0, list.size(), [&](const Bytes& value) { return visit({.value = value.view()}); });
}

Result<> fill_list(Run& run, const rdb::Dump& dump) {
    List list(run, 0);
    TRY(dump.read(kValueBytesMax, [&](const rdb::Element& element) {
        const Bytes value = Bytes::copy(element.value);
        list.push(Side::Right, {&value, 1});
        return true;
    }));
    list.store();
    return {};
}

std::optional<RankIndex::Bounds> list_bounds(const Record& record) {
    return RankIndex::bounds_in(Space::Elements,
                                wire::Reader(record.value.suffix(kCollectionHeadBytes)));
}

}  // namespace

const TypeOperations& list_operations() {
    static constexpr TypeOperations kOperations{
        .encoding = [](const Record&) -> std::string_view { return "quicklist"; },
        .element_bytes = list_bytes,
        .dumped_as = rdb::Type::List,
        .visit = visit_list,
        .fill = fill_list,
        .bounds = list_bounds,
    };
    return kOperations;
}

}  // namespace asterias::kv
