#include "facet/flow/lanes.h"

namespace asterias::flow {
namespace {

constexpr int64_t kPauseMsLeast = 50, kPauseMsMost = 1000;

}  // namespace

// All entries of a lane have the same patience, so it ends first for those at the front.
LaneRef LaneRef::of(Store& store, const Run& run, const Action& action) {
    if (action.kind != Kind::Call) return {store, " " + run.name};
    return {store, action.target + " " + std::to_string(action.patience_ms)};
}

LaneRef LaneRef::next_in_turn(Store& store) {
    const std::string key = key_of(Table::Turn, store.head.first_turn++);
    LaneRef lane(store, store.get(key).value().str());
    store.remove(key);
    lane.lane_.has_turn = false;
    return lane;
}

bool LaneRef::has_task() const {
    return !is_empty() && !lane_.due_ms && lane_.claimed < (lane_.pause_ms ? 1 : kLaneClaimsMax);
}

void LaneRef::push(const Claim& entry, End end) {
    const uint64_t number = end == End::Front ? --lane_.first : lane_.next++;
    store_.put(key_of(Table::Entry, name_, number), members::encode(entry));
    review();
}

Claim LaneRef::front() const {
    return store_.get_as<Claim>(key_of(Table::Entry, name_, lane_.first)).value();
}

void LaneRef::pop() { store_.remove(key_of(Table::Entry, name_, lane_.first++)); }

void LaneRef::count_claim(int change) {
    lane_.claimed += change;
    if (change < 0) review();
}

void LaneRef::note_away(const std::string& error) {
    lane_.error = error;
    if (!lane_.pause_ms) lane_.away_since_ms = store_.now();
    if (lane_.due_ms && lane_.pause_ms) return;
    lane_.pause_ms = std::clamp(2 * lane_.pause_ms, kPauseMsLeast, kPauseMsMost);
    pause_until(store_.now() + lane_.pause_ms);
}

void LaneRef::note_present() {
    lane_.pause_ms = lane_.away_since_ms = 0;
    lane_.error.clear();
    review();
}

void LaneRef::pause_until(int64_t at_ms) {
    store_.set_timer(lane_.due_ms, at_ms, key_of(Table::Lane, name_));
    review();
}

void LaneRef::review() {
    if (lane_.has_turn || !has_task()) return;
    lane_.has_turn = true;
    store_.put(key_of(Table::Turn, store_.head.next_turn++), Bytes::copy(name_));
}

}  // namespace asterias::flow
