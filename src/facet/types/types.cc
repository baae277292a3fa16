#include "facet/types/types.h"

namespace asterias::kv {

#define DATA_TYPE(number, id, name, ...) const TypeOperations& name##_operations();
#include "facet/types/types.def"
#undef DATA_TYPE

const TypeOperations& operations_of(Type type) {
    static constexpr const TypeOperations& (*kOperations[])() = {
#define DATA_TYPE(number, id, name, ...) name##_operations,
#include "facet/types/types.def"
#undef DATA_TYPE
    };
    return kOperations[static_cast<size_t>(type) - 1]();
}

std::optional<Type> restored_from(rdb::Type dumped) {
    for (const TypeRow& row : kTypeRows) {
        const TypeOperations& operations = operations_of(row.type);
        if (operations.dumped_as == dumped && operations.fill) return row.type;
    }
    return std::nullopt;
}

std::vector<std::pair<Bytes, Bytes>> beyond_bounds(const Bytes& data_key, const Bytes& record) {
    const auto head = decode_record(record);
    if (!head || spread_id(*head).empty()) return {};
    const auto find = operations_of(head->type).bounds;
    const auto bounds = find ? find(*head) : std::nullopt;
    if (!bounds) return {};
    const Bytes prefix = element_prefix(bounds->space, data_key, spread_id(*head));
    return {{next_key(prefix), element_key(prefix, bounds->low.view())},
            {element_key(prefix, bounds->high.view()), after_prefix(prefix)}};
}

}  // namespace asterias::kv
