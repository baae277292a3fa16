// service/replica/leader/scripting.h: what a leader keeps for the scripts of its group: the Lua
// states, the places of their scans, and the record of those that timed out. Threading: one shard.
// A kv::ScriptHost that it has lent belongs to the thread of its evaluation until it is taken back.
#pragma once

#include <deque>
#include <exception>

#include "core/catalogue/boundary.h"
#include "facet/script/host.h"
#include "service/replica/driver/group.h"

namespace asterias::replica {

class Scripting {
public:
    explicit Scripting(Group& group) : group_(group) {}

    // Lends a host for as long as it lives. Its time is added to `work`.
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

    // Null if the command has no scripts.
    std::unique_ptr<kv::ScriptHost> lend(const kv::Command& command,
                                         const catalogue::Boundary& bounds, bool on_loop);
    // `is_done`: the evaluation has come to its end, and is not made again elsewhere.
    void take_back(kv::ScriptHost& host, bool is_done);
    void lose();

    // In the last minutes.
    bool has_timed_out() const;

private:
    void write_log(const kv::ScriptHost& host);
    void remember_places(const kv::ScanPlaces& places);

    Group& group_;
    std::vector<std::shared_ptr<kv::Interpreters>> idle_;
    std::shared_ptr<const kv::ScanPlaces> places_;
    std::deque<uint64_t> cursors_;  // of the places, the oldest first
    // The subscribers of the channels that the last script on the loop has published to. Another
    // thread cannot count them.
    std::map<Bytes, uint64_t> listeners_;
    std::optional<Instant> timed_out_at_;
    Instant logged_since_;
    size_t logged_ = 0;
    Counter& timeouts_ = group_.counter("asterias_group_script_timeouts_total",
                                        "Scripts that were aborted after script-timeout.");
};

}  // namespace asterias::replica
