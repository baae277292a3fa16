// facet/flow/lanes.h: the steps that wait for a worker.
// 1. Lanes take turns, and each has a bounded number of claims. So a service that hangs delays
//    only its own calls.
// 2. While its service is away, a lane gives one task after each pause, however many it has.
// 3. Lanes and turns are numbered records, so no range is read. An entry stays when its step leaves
//    the lane, and is dropped when it comes to the front.
#pragma once

#include "facet/flow/limits.def"
#include "facet/flow/store.h"

namespace asterias::flow {

// Lives within one command.
class LaneRef {
public:
    LaneRef(Store& store, std::string name)
        : store_(store), name_(std::move(name)), lane_(store.lane(name_)) {}
    static LaneRef of(Store& store, const Run& run, const Action& action);
    // Requires: a lane has a turn. It has none afterwards, until review() is called.
    static LaneRef next_in_turn(Store& store);

    const Lane* operator->() const { return &lane_; }
    bool is_empty() const { return lane_.first == lane_.next; }
    bool has_task() const;

    enum class End : bool { Back, Front };
    void push(const Claim& entry, End end);
    // These two require an entry.
    Claim front() const;
    void pop();

    void count_claim(int change);
    void note_away(const std::string& error);
    void note_present();
    // With 0, the pause ends.
    void pause_until(int64_t at_ms);
    // Gives it a turn if it has a task.
    void review();

private:
    Store& store_;
    std::string name_;
    Lane& lane_;
};

}  // namespace asterias::flow
