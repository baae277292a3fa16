// service/replica/scripts/scripting.h: a leader's state for scripts, namely the Lua interpreters,
// the scripts that run on other threads, the positions of scan cursors, and the time of the last
// script timeout. Threading: one shard. A lent kv::ScriptHost belongs to the evaluating thread
// until take_back().
#pragma once

#include <deque>
#include <exception>

#include "core/catalogue/boundary.h"
#include "facet/script/host.h"
#include "service/replica/driver/group.h"
#include "service/replica/scripts/long_scripts.h"

namespace asterias::replica {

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
