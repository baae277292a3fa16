// edge/shared/records/recorder.h: measures commands, and writes the results to the records of the
// node (records.h).
#pragma once

#include <string>

#include "edge/shared/context.h"
#include "proto/resp/reply.h"

namespace asterias::edge {

// Of a gateway. Doors report each error reply to it.
class Recorder final : public resp::ErrorWitness {
public:
    explicit Recorder(const Context& gateway);

    // Call it when the options have changed.
    void tune();
    void with_records(const std::function<void(Records&)>& use);
    void ran(const resp::CommandSpec& spec, uint64_t micros, bool failed) {
        CommandFigures& figures = figures_[static_cast<size_t>(spec.id)];
        figures.ran(micros);
        gateway_.metrics.durations.record(spec, micros);
        if (failed) figures.failed.add();
    }
    bool logs_slow() const {
        return gateway_.options.slowlog_slower_than >= 0 && gateway_.options.slowlog_max_len > 0;
    }
    bool is_slow(uint64_t micros) const { return micros >= slow_from_; }
    void note_slow(const resp::CommandSpec& spec, SlowCommand command);
    void on_error(std::string_view text) override;
    // Counts a refusal if its text names a limit. A door calls this for each error that it sends,
    // unless the error has passed on_error(), as the answers of Gateway::run() have.
    void count_refusal(std::string_view text);
    // Counts a refusal by the limit with this name.
    void count_limit(std::string_view name);
    uint64_t errors() const { return errors_; }
    // Counts a request that was refused before it ran.
    void reject(const resp::Request& request);

private:
    Figures& add_figures();

    const Context& gateway_;
    Records own_records_;
    Figures& figures_;
    uint64_t slow_from_ = 0;  // microseconds from which a command is logged or is an event
    uint64_t errors_ = 0;
};

// Of a command under way.
struct Noted {
    const resp::CommandSpec* spec = nullptr;  // null if there is nothing to record
    Instant began;
    uint32_t note_bytes = 0;  // of its arguments in Notes, or 0 without a slow log
    bool failed = false;
};

// What a client keeps of its commands until they are answered and recorded. The arguments lie
// in one buffer, in the order of the commands, so that a command needs no allocation.
class Notes {
public:
    Notes(Recorder& recorder, const Client& client) : recorder_(recorder), client_(client) {}

    // The present command. end() records it, unless it was taken or dropped.
    void begin(const resp::CommandSpec& spec, const resp::Request& request);
    Noted take() { return std::exchange(noted_, {}); }
    void drop();
    void drop_arguments();
    void end(bool failed) {
        if (noted_.spec) record_present(failed);
    }
    // Call it for the commands that were taken, in their order.
    void answered(const Noted& noted, bool failed);
    uint64_t micros_since(Instant began) const;

    // For a command that runs within one turn, in which now() does not advance.
    struct Stopwatch {
        int64_t micros;
        uint64_t errors;
    };
    Stopwatch start(const resp::CommandSpec& spec) const;
    void stop(Stopwatch began, const resp::CommandSpec& spec, const resp::Request& request,
              Duration slept = {});

private:
    void record_present(bool failed);
    void record(const resp::CommandSpec& spec, std::string_view note, uint64_t micros, bool failed);

    Recorder& recorder_;
    const Client& client_;
    Noted noted_;
    std::string notes_;
    size_t notes_done_ = 0;  // bytes at the start of notes_ that are recorded
};

}  // namespace asterias::edge
