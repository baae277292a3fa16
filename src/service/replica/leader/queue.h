// service/replica/leader/queue.h: the commands that wait for a leader, and which of them it may
// evaluate.
//
// Order and exactly once. Requests of a session come in order within an epoch. Once one is refused
// as NotLeader all later ones of that epoch are; a number below the highest evaluated one that the
// table does not know is refused for good. So the commands of a session are admitted in the order
// of their numbers, each once, whatever was sent again. They stand in the log in that order, too,
// unless one waits in a lane (lanes.h): then those of other streams overtake it.
//
// Deadlines. The timeout of a waiting command starts again when a command ahead of it is evaluated,
// provided that entries still commit. Its gateway then receives Answer::Kind::Advanced.
#pragma once

#include <map>

#include "port/pooled_deque.h"
#include "service/replica/driver/disk_space.h"
#include "service/replica/leader/answers.h"
#include "service/replica/leader/lanes.h"

namespace asterias::replica {

struct Gateway {  // a session's traffic as this leader sees it; memory only
    uint64_t epoch = 0;
    uint64_t refused_epoch = 0;
    uint64_t highest = 0;
    uint64_t logged = 0;  // this leader's log says something of all numbers up to here
    uint32_t arrivals = 0;
    std::optional<Instant> no_room_since;  // for answers, on the way to it
    LogIndex stands_on;                    // the newest entry that an answer to it depends on
    Answers::Cursor found;
};

inline constexpr size_t kFenceBytes = 128;  // an Advance without results takes less

class Queue {
public:
    Queue(Group& group, const Applier& applier, const DiskSpace& space, Answers& answers)
        : group_(group), applier_(applier), space_(space), answers_(answers) {}

    void submit(Incoming&& run);
    // See AnswerExpired.
    void answer_expired(Incoming request, const std::vector<Bytes>& expired, int64_t now_ms,
                        kv::Reply reply);
    // Adds a command of the leader's own, which deletes the fields of a hash that are due.
    void expire_fields(const Bytes& data_key, int64_t due_ms);
    // Adds any command of the leader's own, which may be dropped. False: there are too many.
    bool add_own(kv::Command command);

    const port::PooledDeque<Incoming>& all() const { return queue_; }
    bool empty() const { return queue_.empty(); }
    Incoming& front() { return queue_.front(); }
    // Removes one command. front() stays the same object if its run goes on.
    void pop();
    Gateway& gateway(const Incoming& request) {
        if (!last_gateway_ || last_gateway_->first != request.session) turn_to(request.session);
        return last_gateway_->second;
    }

    // False: the head has to wait.
    bool answer_can_leave(Incoming& head);
    // False: it was answered instead.
    bool admit(Incoming& request, Round& round);
    bool wants_fence(const Incoming& request) const;
    void decline(const Incoming& request, Answer::Kind kind);

    size_t size() const { return queue_.size() + in_rests_ + lanes_.commands(); }
    size_t bytes() const { return queue_bytes_; }
    // The following require that the head was admitted.
    bool is_blocked() const {
        return has_lanes() && (lanes_.block(queue_.front()) ||
                               lanes_.is_too_far_ahead(queue_.front(), group_.now()));
    }
    bool depends_on_lane() { return lanes_.lane_for(queue_.front()) != nullptr; }
    // True if the head depends on a command in a lane, and has moved there.
    bool moves_to_lane();
    // The head moves to the front of a lane.
    void hold(bool exclusive, Need need);
    // Makes the next command of a lane the head, if one may go on.
    void recall(const IsThere& is_there);
    // False if the command is better refused than kept in a lane any longer.
    bool may_linger(const Incoming& request);
    bool has_lanes() const { return !lanes_.empty(); }
    bool waits_for(Need need, Instant arrived) const { return lanes_.has(need, arrived); }

    enum class Pruned : uint8_t { Nothing, BehindHead, Head };
    // Call it at each tick. It puts off deadlines, and drops the commands that have expired.
    // If an exclusive lane holds up the queue, the commands of clients whose deadline is not later
    // than `behind_script` are refused, too.
    Pruned prune(bool keep_head, std::optional<Instant> behind_script);
    void lose();

private:
    bool takes_whole(const Incoming& run, size_t bytes);
    void append(Incoming&& run, size_t bytes);
    void submit_one(Incoming&& request);
    void split_runs();
    [[gnu::noinline]] void turn_to(const session::SessionId& session);
    void drop_head();
    void put_off_deadlines();
    void refuse(const Incoming& request);
    bool known_already(Incoming& request, Round& round);
    void release(const Incoming& request);
    Incoming own_request(const Bytes& key) const;
    void add_concluded(Incoming request, kv::Command command, Incoming::Concluded concluded);
    Incoming take_head();

    Group& group_;
    const Applier& applier_;
    const DiskSpace& space_;
    Answers& answers_;
    port::PooledDeque<Incoming> queue_;
    Lanes lanes_;
    size_t in_rests_ = 0;     // commands behind the first ones of their runs
    size_t queue_bytes_ = 0;  // also of the lanes
    size_t expiring_ = 0;     // commands that answer_expired() added
    Instant next_prune_, next_put_off_;
    Instant moved_;
    bool has_moved_ = false;                          // since the last tick
    std::map<session::SessionId, Gateway> gateways_;  // none is ever erased
    // Commands of one session come in runs, and each of them asks several times.
    std::pair<const session::SessionId, Gateway>* last_gateway_ = nullptr;
};

}  // namespace asterias::replica
