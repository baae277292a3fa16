#include "core/collection/bounds.h"

#include "core/store/record.h"
#include "core/store/view.h"
#include "wire/reader.h"

namespace asterias::kv {

// docs/internals/formats/record.md has what stands before the state of the order.
std::vector<std::pair<Bytes, Bytes>> beyond_bounds(const Bytes& data_key, const Bytes& record) {
    const auto head = decode_record(record);
    if (!head || spread_id(*head).empty()) return {};
    const Type type = head->type;
    if (type == Type::String || type == Type::Set) return {};
    int numbers = type == Type::List ? 0 : 1;
    if (type == Type::Hash) numbers += 1;
    if (type == Type::SortedSet && head->fields_due_ms) numbers += 2;
    wire::Reader in(head->value.suffix(kCollectionHeadBytes));
    for (; numbers > 0; --numbers)
        in.varint();
    in.varint();  // elements
    in.u8();      // levels
    in.varint();  // last node
    const Bytes low = in.bytes(), high = in.bytes();
    if (!in.ok() || high.empty()) return {};
    const Space space = type == Type::List ? Space::Elements : Space::Order;
    const Bytes prefix = element_prefix(space, data_key, spread_id(*head));
    return {{next_key(prefix), element_key(prefix, low.view())},
            {element_key(prefix, high.view()), after_prefix(prefix)}};
}

}  // namespace asterias::kv
