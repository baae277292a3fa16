// facet/flow/store.h: the collection of the keyspace @flows during one command.
// 1. Runs and task queues (lanes) are read once, changed in place, and written by finish().
// 2. The clock follows the wall clock of each leader forwards, and never goes back.
// 3. The leader keeps one lease, which expires and calls the store when the first timer is due.
#pragma once

#include <map>

#include "core/collection/facet_store.h"
#include "facet/flow/limits.def"
#include "facet/flow/records.h"

namespace asterias::flow {

inline constexpr std::string_view kTimerLease = "timer";

class Store : public kv::FacetStore {
public:
    explicit Store(kv::Run& evaluation);
    // Writes the changes. Call it last. A command that has changed nothing writes nothing.
    void finish();

    kv::Run& evaluation() const { return FacetStore::run(); }
    int64_t now() const { return head.now_ms; }
    int64_t wall_ms() const { return head.wall_ms; }
    bool has_turns() const { return head.first_turn < head.next_turn; }
    uint64_t& runs_in(State state) { return head.runs[std::to_underlying(state)]; }

    // Returns null if there is no such run. Runs stay valid for the lifetime of the Store.
    Run* run(uint64_t serial);
    Run* run(std::string_view name, std::string_view id);
    Run& add(Run run, const Bytes& input);
    // Deletes the run, which must not be used afterwards. Requires: the run has no timer.
    void remove(const Run& run);
    using FacetStore::remove;
    void set_state(Run& run, State state);
    const Outline& outline_of(const Run& run);
    // Returns an empty lane if none of this name exists.
    Lane& lane(const std::string& name);

    // Counts one more run of the definition, and returns its digest. Errors: InvalidArgument.
    Result<uint64_t> use_definition(const Bytes& text);

    // Moves a subject's timer to `at_ms` (0 clears it), and updates `due_ms` in its record.
    void set_timer(int64_t& due_ms, int64_t at_ms, std::string_view subject);
    // Returns the subjects of up to `limit` due timers, the earliest first.
    std::vector<std::string> due_subjects(size_t limit);

    Head head;

private:
    void arm_timer();

    Bytes head_before_;
    bool had_turns_ = false;
    uint64_t were_stuck_ = 0;
    kv::RecordCache<Run> runs_;
    kv::RecordCache<Lane> lanes_;
    std::map<uint64_t, Outline> outlines_;
};

// The queues (lanes) of steps that wait for a worker.
// 1. Lanes take turns, and each has a bounded number of claims. So a service that hangs delays
//    only its own calls.
// 2. While its service is unreachable, a lane hands out only one task after each pause.
// 3. Lanes and turns are numbered records, so no range is read. An entry stays when its step leaves
//    the lane, and is dropped when it comes to the front.

// A handle to one lane. It is valid only during one command.
class LaneRef {
public:
    LaneRef(Store& store, std::string name)
        : store_(store), name_(std::move(name)), lane_(store.lane(name_)) {}
    static LaneRef of(Store& store, const Run& run, const Action& action);
    // Takes the next lane off the turn list, until review() puts it back. Requires: has_turns().
    static LaneRef next_in_turn(Store& store);

    const Lane* operator->() const { return &lane_; }
    bool is_empty() const { return lane_.first == lane_.next; }
    bool has_task() const;

    enum class End : bool { Back, Front };
    void push(const Claim& entry, End end);
    // front() and pop() require that the lane is not empty.
    Claim front() const;
    void pop();

    void count_claim(int change);
    void note_away(const std::string& error);
    void note_present();
    // An `at_ms` of 0 ends the pause.
    void pause_until(int64_t at_ms);
    // Queues the lane for a turn if it has a task.
    void review();

private:
    Store& store_;
    std::string name_;
    Lane& lane_;
};

}  // namespace asterias::flow
