// What a sorted set does for commands on any key, and for the leader.
#include "core/collection/type_operations.h"
#include "facet/zset/sorted_set.h"

namespace asterias::kv {
namespace {

void visit_sorted_set(Run& run, const Record&, const rdb::Visitor& visit) {
    SortedSet(run, 0).members().visit([&](const Member& member) {
        return visit({.name = member.name.view(), .score = score_of(member.value)});
    });
}

Result<> fill_sorted_set(Run& run, const rdb::Dump& dump) {
    SortedSet set(run, 0);
    TRY(dump.read(kKeyBytesMax, [&](const rdb::Element& member) {
        const Bytes name = Bytes::copy(member.name);
        if (set.score(name)) return false;
        set.put(name, std::nullopt, member.score);
        return true;
    }));
    set.store();
    return {};
}

void sweep_leftovers(Run& run) {
    SortedSet set(run, 0);
    if (set.size() > 0 && run.allowance.fields > 0) set.sweep();
    set.store();
    // No member has changed, so WATCH and the order of eviction are not to notice.
    for (Write& write : run.writes) {
        if (write.record.empty()) continue;
        Record record = decode_record(write.record).value();
        record.version = run.stored(0)->version;
        record.commit_time = run.stored(0)->commit_time;
        write.record = encode(record);
    }
}

std::optional<RankIndex::Bounds> sorted_set_bounds(const Record& record) {
    return RankIndex::bounds_in(Space::Order, Members::rest_in(record));
}

}  // namespace

const TypeOperations& zset_operations() {
    static constexpr TypeOperations kOperations{
        .encoding = [](const Record& record) -> std::string_view {
            return spread_id(record).empty() ? "listpack" : "skiplist";
        },
        .element_bytes = member_bytes,
        .dumped_as = rdb::Type::SortedSet,
        .visit = visit_sorted_set,
        .fill = fill_sorted_set,
        .on_due = sweep_leftovers,
        .bounds = sorted_set_bounds,
    };
    return kOperations;
}

}  // namespace asterias::kv
