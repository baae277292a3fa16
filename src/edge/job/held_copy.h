// edge/job/held_copy.h: a copy of a program on this node, from its order until the store knows its
// end. It keeps the output that the store has not taken, and pauses the program when that is much.
// Threading: one shard.
#pragma once

#include <deque>

#include "edge/job/options.h"
#include "edge/shared/context.h"
#include "facet/job/spec.h"
#include "facet/job/work.h"
#include "port/launcher.h"

namespace asterias::edge_job {

// Its destruction kills the program.
class HeldCopy final : private port::ChildHandler {
public:
    enum class CopyEvent : uint8_t { Output, Phase };
    // The references outlive the copy. `tell` is never called inside a method of this class.
    HeldCopy(edge::Context& gateway, const Options& options, const job::Order& order,
             Instant deadline, std::function<void(CopyEvent)> tell);

    // With at most `bytes` of output, but at least one piece.
    job::Report report(size_t bytes);
    // The answer to the last report.
    void obey(const job::Order& order, Instant deadline);
    void stop(Duration grace_most, std::string reason = {});
    // Registers it anew, which also repairs a loss of its instance.
    void renew_service();

    bool has_ended() const { return phase_ == job::Phase::Ended; }
    // The store has something to hear, and would take it.
    bool has_news() const { return !is_refused_ && (!output_.empty() || has_ended()); }
    const port::Ending& ending() const { return ending_; }

private:
    void on_started(std::vector<uint16_t> ports) override;
    void on_listening() override;
    void on_output(bool is_error, const Bytes& bytes) override;
    void on_ended(port::Ending ending) override;
    void end_service();
    void send_to_names(kv::Command command);

    struct Output {
        bool is_error;
        std::string bytes;
    };

    edge::Context& gateway_;
    const Options& options_;
    const uint64_t ticket_, number_;
    const std::string name_;
    const std::function<void(CopyEvent)> tell_;
    Duration grace_{};
    job::Phase phase_ = job::Phase::Claimed;
    job::Stop stop_ = job::Stop::No;
    std::vector<uint64_t> ports_;
    bool is_registered_ = false;
    std::deque<Output> output_;
    uint64_t taken_ = 0, reported_ = 0, written_ = 0;  // bytes of output
    bool is_refused_ = false;
    std::string stop_reason_;
    port::Ending ending_;
    std::unique_ptr<port::Child> child_;
};

}  // namespace asterias::edge_job
