#include "core/stream/types.h"

#include <functional>

namespace asterias::stream {
namespace {

template <typename Items, typename Member>
bool rises_strictly(const Items& items, Member member) {
    return std::ranges::adjacent_find(items, std::greater_equal(), member) == items.end();
}

}  // namespace

bool is_well_formed(const Moment& moment) {
    return moment.timeline != 0 && rises_strictly(moment.groups, &Position::group);
}

bool is_well_formed(const Run& run) {
    if (run.effects.empty()) return run.after <= run.through;
    return run.after < run.effects.front().index && run.effects.back().index <= run.through &&
           rises_strictly(run.effects, &Effects::index);
}

bool is_well_formed(const Slice& slice) {
    if (slice.rows.empty()) return true;
    return !slice.rows.front().key.empty() && rises_strictly(slice.rows, &Row::key) &&
           (slice.next.empty() || slice.rows.back().key < slice.next);
}

}  // namespace asterias::stream
