// facet/flow/lanes.h: the queues (lanes) of steps that wait for a worker.
// 1. Lanes take turns, and each has a bounded number of claims. So a service that hangs delays
//    only its own calls.
// 2. While its service is unreachable, a lane hands out only one task after each pause.
// 3. Lanes and turns are numbered records, so no range is read. An entry stays when its step leaves
//    the lane, and is dropped when it comes to the front.
#pragma once

#include "facet/flow/limits.def"
#include "facet/flow/store.h"

namespace asterias::flow {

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
