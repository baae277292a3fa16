// service/replica/scripts/long_scripts.h: the scripts of a leader that run on other threads.
//
// 1. While one runs, its gateway and those of the waiting commands receive Answer::Kind::Running.
//    So they do not take the leader for dead, and the script may outlast command-timeout.
// 2. After busy-reply-threshold, the commands that it holds up are refused with BUSY. So is a
//    command whose deadline comes first, because its gateway would have to answer UNKNOWN.
// 3. SCRIPT KILL ends only scripts that have passed that threshold. It waits until one has, or
//    until those that ran when it arrived have ended.
// All times are those of the stopwatch, so none of this happens in the simulator.
// Threading: one shard.
#pragma once

#include "port/pooled_deque.h"
#include "service/questions/node_answers.h"
#include "service/replica/driver/group.h"

namespace asterias::replica {

// A refusal must leave so long before the deadline, or the gateway answers UNKNOWN first.
inline constexpr Duration kRefusalTravels = milliseconds(500);

class LongScripts {
public:
    LongScripts(Group& group, const questions::NodeAnswers& node) : group_(group), node_(node) {}

    void add(const Origin& origin, std::shared_ptr<kv::ScriptHost> host);
    void remove(const kv::ScriptHost& host);
    // Returns true if this object answers the SCRIPT KILL. `has_killed`: another script has ended.
    bool take_kill(const Origin& origin, bool has_killed);
    void tick(const port::PooledDeque<Incoming>& waiting);
    // The waiting commands whose deadline is not later than this are to be refused.
    std::optional<Instant> refuses_until() const;
    void kill_all();
    void lose(const Answer& lost);

private:
    struct Script {
        uint64_t serial;
        Origin origin;
        std::shared_ptr<kv::ScriptHost> host;
    };
    struct Kill {
        uint64_t up_to_serial;
        Origin origin;
        bool has_killed;
    };

    bool is_busy(const Script& script) const;
    // The oldest script, if it has run long enough for gateways to notice.
    const Script* oldest_noticed() const;
    void answer_kills();
    void report_running(const port::PooledDeque<Incoming>& waiting);

    Group& group_;
    const questions::NodeAnswers& node_;
    std::vector<Script> scripts_;  // the oldest first
    std::vector<Kill> kills_;
    uint64_t last_serial_ = 0;
    Instant next_report_;
};

}  // namespace asterias::replica
