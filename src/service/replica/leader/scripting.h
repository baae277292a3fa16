// service/replica/leader/scripting.h: a leader's state for scripts: the Lua interpreters, the
// scripts that run on other threads, and the positions of scan cursors.
#pragma once

#include <deque>
#include <exception>

#include "core/catalogue/boundary.h"
#include "facet/script/host.h"
#include "port/pooled_deque.h"
#include "service/questions/node_answers.h"
#include "service/replica/driver/group.h"

namespace asterias::replica {

// The scripts of a leader that run on other threads.
//
// 1. While one runs, its gateway and those of the waiting commands receive Answer::Kind::Running.
//    So they do not take the leader for dead, and the script may outlast command-timeout.
// 2. After busy-reply-threshold, the commands that it holds up are refused with BUSY. So is a
//    command whose deadline comes first, because its gateway would have to answer UNKNOWN.
// 3. SCRIPT KILL ends only scripts that have passed that threshold. It waits until one has, or
//    until those that ran when it arrived have ended.
// All times are those of the stopwatch, so none of this happens in the simulator.
// Threading: one shard.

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

// A leader's state for scripts, namely the Lua interpreters, the scripts that run on other threads,
// the positions of scan cursors, and the time of the last script timeout. Threading: one shard. A
// lent kv::ScriptHost belongs to the evaluating thread until take_back().
class Scripting {
public:
    explicit Scripting(Group& group) : group_(group) {}

    // Borrows a ScriptHost for the lifetime of this object, and adds the time used to `work`.
    class OnLoop {
    public:
        OnLoop(Scripting& lender, const kv::Command& command, const catalogue::Boundary& bounds,
               uint64_t& work)
            : lender_(lender), host_(lender.lend(command, bounds, true)), work_(work) {}
        OnLoop(const OnLoop&) = delete;
        ~OnLoop() {
            if (!host_) return;
            work_ += static_cast<uint64_t>(host_->since(host_->began_at).count());
            lender_.take_back(*host_, std::uncaught_exceptions() == 0);
        }
        kv::ScriptHost* host() const { return host_.get(); }

    private:
        Scripting& lender_;
        const std::unique_ptr<kv::ScriptHost> host_;
        uint64_t& work_;
    };

    // Returns null if the command has no scripts.
    std::unique_ptr<kv::ScriptHost> lend(const kv::Command& command,
                                         const catalogue::Boundary& bounds, bool on_loop);
    // `is_done` means that the evaluation has finished and will not be repeated on another thread.
    void take_back(kv::ScriptHost& host, bool is_done);
    void lose(const Answer& lost);
    questions::NodeAnswers& node() { return node_; }
    LongScripts& long_scripts() { return long_scripts_; }

    // Whether a script has timed out in the last five minutes.
    bool has_timed_out() const;

private:
    void write_log(const kv::ScriptHost& host);
    void remember_places(const kv::ScanPlaces& places);

    Group& group_;
    std::vector<std::shared_ptr<kv::Interpreters>> idle_;
    std::shared_ptr<const kv::ScanPlaces> places_;
    std::deque<uint64_t> cursors_;  // the keys of places_, oldest first
    questions::NodeAnswers node_{group_.parts.shard,
                                 [this] { return group_.parts.host.script_gateway(); }};
    LongScripts long_scripts_{group_, node_};
    std::optional<Instant> timed_out_at_;
    Instant logged_since_;
    size_t logged_ = 0;
    Counter& timeouts_ = group_.counter("asterias_group_script_timeouts_total",
                                        "Scripts that were aborted after script-timeout.");
};

}  // namespace asterias::replica
