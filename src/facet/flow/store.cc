#include "facet/flow/store.h"

#include "base/awake.h"
#include "base/check.h"
#include "base/hash.h"
#include "core/store/lease.h"
#include "facet/flow/definition.h"
#include "facet/flow/work.h"

namespace asterias::flow {
namespace {

constexpr uint64_t kWorkOfParsedByte = 16;
// A search for timers has to skip deleted ones, so a busy store looks only a short time ahead.
constexpr int64_t kLookAheadMsLeast = 1000, kLookAheadMsMost = 8000;
constexpr size_t kTimerSubjectAt = 9;

std::string timer_key(int64_t at_ms, std::string_view subject = {}) {
    return key_of(Table::Timer, static_cast<uint64_t>(at_ms)).append(subject);
}

std::string state_key(const Run& run) {
    return key_of(Table::ByState, uint64_t{std::to_underlying(run.state)}, run.serial);
}

constexpr int64_t kPauseMsLeast = 50, kPauseMsMost = 1000;

}  // namespace

Store::Store(kv::Run& evaluation) : FacetStore(evaluation) {
    const int64_t wall_ms = evaluation.context.now_ms;
    head.now_ms = head.wall_ms = wall_ms;
    bool went_back = false;
    if (exists()) {
        head = members::decode<Head>(stored_head()).value();
        went_back = wall_ms < head.wall_ms;
        const int64_t before_ms = head.now_ms;
        head.now_ms += std::max<int64_t>(0, wall_ms - std::exchange(head.wall_ms, wall_ms));
        if (const int64_t stood_ms = standstill_ms(before_ms, head.armed_ms, head.now_ms))
            head.claims_kept_ms =
                std::max(head.claims_kept_ms, head.now_ms + std::min(stood_ms, kClaimMs));
    }
    head.runs.resize(std::size(kStateNames));
    // The store's clock stands still until the head has a wall time that is not in the future.
    if (!went_back) head_before_ = members::encode(head);
    had_turns_ = has_turns();
    were_stuck_ = runs_in(State::Stuck);
}

void Store::finish() {
    runs_.write_back(*this);
    for (auto& [key, lane] : lanes_.entries)
        if (!lane.value->is_used()) lane.value.reset();
    lanes_.write_back(*this);
    if ((has_turns() && !had_turns_) || runs_in(State::Stuck) != were_stuck_)
        kv::ring(evaluation(), kWorkNotification);
    arm_timer();
    const Bytes content = members::encode(head);
    if (writes() > 0 || content != head_before_) store_head(content);
}

// The timer also runs while tasks wait, because restored tasks cause no notification.
void Store::arm_timer() {
    int64_t wanted_ms = head.timers > 0 ? head.look_ms : INT64_MAX;
    if (has_turns()) wanted_ms = std::min(wanted_ms, now() + kLookAheadMsLeast);
    if (wanted_ms == INT64_MAX || (head.armed_ms != 0 && head.armed_ms <= wanted_ms)) return;
    head.armed_ms = wanted_ms;
    kv::begin_lease(evaluation(), kTimerLease, std::max<int64_t>(1, wanted_ms - now()));
}

Run* Store::run(uint64_t serial) { return runs_.find(*this, key_of(Table::Run, serial)); }

Run* Store::run(std::string_view name, std::string_view id) {
    const auto serial = get_as<Number>(key_of(Table::Id, name, id));
    return serial ? run(serial->number) : nullptr;
}

Run& Store::add(Run run, const Bytes& input) {
    put(key_of(Table::Id, run.name, run.id), members::encode(Number{run.serial}));
    put(key_of(Table::ByName, run.name, run.serial), kv::kPresent);
    put(state_key(run), kv::kPresent);
    if (!input.empty()) put(key_of(Table::Input, run.serial), input);
    ++runs_in(run.state);
    std::optional<Run>& place = runs_.entries[key_of(Table::Run, run.serial)].value;
    return place.emplace(std::move(run));
}

void Store::remove(const Run& run) {
    remove(key_of(Table::Id, run.name, run.id));
    remove(key_of(Table::ByName, run.name, run.serial));
    remove(state_key(run));
    remove(key_of(Table::Input, run.serial));
    for (uint64_t step = 0; step < run.steps.size(); ++step)
        if (run.steps[step].has_result) remove(key_of(Table::Result, run.serial, step));
    --runs_in(run.state);
    const std::string uses = key_of(Table::Uses, run.digest);
    if (const uint64_t left = get_as<Number>(uses).value().number - 1; left > 0) {
        put(uses, members::encode(Number{left}));
    } else {
        for (const Table table : {Table::Uses, Table::Definition, Table::Outline})
            remove(key_of(table, run.digest));
        outlines_.erase(run.digest);
    }
    runs_.entries.at(key_of(Table::Run, run.serial)).value.reset();
}

void Store::set_state(Run& run, State state) {
    if (state == run.state) return;
    remove(state_key(run));
    --runs_in(std::exchange(run.state, state));
    ++runs_in(state);
    put(state_key(run), kv::kPresent);
    if (state >= State::Stuck) kv::ring(evaluation(), notification_key_of(run.name, run.id));
}

const Outline& Store::outline_of(const Run& run) {
    if (const auto known = outlines_.find(run.digest); known != outlines_.end())
        return known->second;
    Outline outline = get_as<Outline>(key_of(Table::Outline, run.digest)).value();
    return outlines_[run.digest] = std::move(outline);
}

Lane& Store::lane(const std::string& name) {
    std::optional<Lane>& found = lanes_.load(*this, key_of(Table::Lane, name));
    return found ? *found : found.emplace();
}

// A user can craft two texts with equal hashes, so the texts are compared. After a collision, the
// next digest is random, which users cannot predict.
Result<uint64_t> Store::use_definition(const Bytes& text) {
    uint64_t digest = stable_hash(text.view());
    auto stored = get(key_of(Table::Definition, digest));
    for (uint64_t other = evaluation().context.random; stored && *stored != text; ++other)
        stored = get(key_of(Table::Definition, digest = other));
    if (!stored) {
        expect(kWorkOfParsedByte * text.size());
        const auto definition = read_definition(text);
        if (!definition) return fail(Errc::InvalidArgument, error_text(definition.error()));
        put(key_of(Table::Definition, digest), text);
        put(key_of(Table::Outline, digest), members::encode(definition->outline));
    }
    const std::string uses = key_of(Table::Uses, digest);
    put(uses, members::encode(Number{get_as<Number>(uses).value_or(Number()).number + 1}));
    return digest;
}

void Store::set_timer(int64_t& due_ms, int64_t at_ms, std::string_view subject) {
    if (due_ms == at_ms) return;
    if (const int64_t old_ms = std::exchange(due_ms, at_ms)) {
        --head.timers;
        remove(timer_key(old_ms, subject));
    }
    head.look_ahead_ms = kLookAheadMsLeast;
    if (at_ms == 0) return;
    if (head.timers++ == 0) head.timed_from_ms = head.look_ms = at_ms;
    head.timed_from_ms = std::min(head.timed_from_ms, at_ms);
    head.look_ms = std::min({head.look_ms, at_ms, now() + kLookAheadMsMost});
    put(timer_key(at_ms, subject), kv::kPresent);
}

std::vector<std::string> Store::due_subjects(size_t limit) {
    std::vector<std::string> subjects;
    if (head.timers == 0 || head.look_ms > now()) return subjects;
    const auto first_in = [this](int64_t from_ms, int64_t to_ms, size_t most) {
        return range(timer_key(from_ms), timer_key(to_ms), most, kv::Direction::Up);
    };
    const auto time_of = [](const kv::Pair& timer) {
        return static_cast<int64_t>(number_at(timer.key.view(), 1));
    };
    const auto due = first_in(head.timed_from_ms, now() + 1, limit);
    for (const kv::Pair& timer : due)
        subjects.emplace_back(timer.key.view().substr(kTimerSubjectAt));
    if (due.size() == limit) {
        head.timed_from_ms = time_of(due.back());
        return subjects;
    }
    const int64_t horizon_ms = now() + head.look_ahead_ms;
    const auto next = first_in(std::max(head.timed_from_ms, now() + 1), horizon_ms, 1);
    head.look_ms = next.empty() ? horizon_ms : time_of(next[0]);
    head.timed_from_ms = std::max(head.timed_from_ms, head.look_ms);
    head.look_ahead_ms = std::min(2 * head.look_ahead_ms, kLookAheadMsMost);
    return subjects;
}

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
