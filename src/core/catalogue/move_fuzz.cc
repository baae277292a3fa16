// Fuzzes one group with a sequence of move orders, including their cursors and writes. After any
// sequence, the group must be able to decode the boundary that it stores.
#include <algorithm>
#include <cstdlib>

#include "core/catalogue/boundary.h"
#include "core/catalogue/changes.h"
#include "core/store/command.h"

using namespace asterias;
using namespace asterias::catalogue;

namespace {

constexpr Place kPlace{GroupId(3), KeyspaceId(2)};

void require(bool condition) {
    if (!condition) std::abort();
}

// Distributes the writes among the target groups of a move, by the hash slot of each key.
void sort_writes(const std::vector<kv::Write>& writes) {
    const Move move{{{GroupId(2)}}, {{GroupId(3), {0, 8192}}, {GroupId(4), {8192, kv::kSlots}}}};
    Sorter sorter(move, move.sources.front());
    sorter.add_copied(writes);
    if (std::ranges::none_of(writes, is_flush)) sorter.add_entry(LogIndex(7), writes);
    const auto items = sorter.take_items();
    for (size_t target = 0; target < items.size(); ++target)
        for (const kv::Write& item : items[target])
            if (item.key[0] == static_cast<uint8_t>(kv::Space::Data))
                require(move.targets[target].slots.has_key(
                    item.key.view().substr(kv::kDataPrefixBytes)));
}

void take_order(const Order& order, LogIndex entry, Boundary& boundary) {
    require(decode_order(encode(order)).value() == order);
    if (const auto cursor = decode_move_cursor(order.cursor))
        require(decode_move_cursor(encode(*cursor)).value() == *cursor);
    const std::map<Bytes, Bytes> state;
    kv::MapView view(state);
    const kv::Context context{1,       HybridTime(1), kv::revision_of(entry, 0),
                              nullptr, kPlace.group,  &view};
    const Decided decided = evaluate(boundary, command_of(order, kPlace.keyspace), kPlace, context);
    require(decided.boundary.has_value() == !decided.evaluation.writes.empty());
    if (!decided.boundary) return;
    boundary = *decided.boundary;
    require(decode_boundary(encode(boundary)).value() == boundary);
    // A later move reads the writes that the group has received, so they are sorted too.
    if (order.what == Order::What::Fill) sort_writes(decided.evaluation.writes);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    Boundary boundary;
    LogIndex entry(1);
    for (wire::Reader in(Bytes::copy({reinterpret_cast<const char*>(bytes), size})); !in.at_end();)
        if (const auto order = decode_order(in.bytes()))
            take_order(*order, entry = entry.next(), boundary);
    return 0;
}
