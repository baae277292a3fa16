// sim/world/modes/ap_trial.h: counters, strings, hashes and sets in the mode `ap`.
//
// 1. No running node refuses a write that has no bound, unless nodes join or leave.
// 2. Within 30 s after the faults, and without reads, all owners have equal Merkle sums.
// 3. A counter has each acknowledged increment once, and any other at most once.
// 4. An acknowledged value stays unless a removal may have seen it. A value that a removal or a
//    later write has certainly seen is never shown at the end.
// 5. All tombstones are purged, and rules 3 and 4 still hold afterwards.
// 6. No owner of a counter lags by more than the configured deviation.
// 7. A read with the token of a write sees that write.
// 8. Keys that get deadlines, and are emptied and recreated, keep the rules of key_story.h.
// 9. The trial `ap_connected` is for scenarios without partitions and with at most one node down.
//    It breaks connections, and no command may use a sloppy quorum.
//
// If nodes are lost for good, a write counts as acknowledged only if two replicas had it.
#pragma once

#include "sim/world/modes/key_story.h"
#include "sim/world/modes/trial.h"
#include "wire/errors/kinds.h"

namespace asterias::sim {

class ApTrial final : public Trial {
public:
    ApTrial(Cluster& cluster, const WorldSpec& world);

private:
    struct Change {
        bool removes = false;
        Duration begun{}, ended = kNever;
        Fate fate = Fate::Unknown;
        GroupId copy{};      // the owner that evaluated the change, or 0
        bool found = false;  // true if this change removed an existing value
    };
    // The changes of one string, field or member. Each write stores its index here as the value.
    using Place = std::vector<Change>;
    // Increment n adds 4^n, so digit n in base 4 shows how often that increment was applied.
    using Counter = std::vector<Fate>;

    enum class Quorums : uint8_t { Strict, Usual, Any };
    struct ToldKey {
        KeyStory key;
        Quorums quorums;  // with Any, the commands on the key may overlap
        Duration busy_until{};
    };

    node::KeyspaceChange creation() const override { return {.mode = dial::Mode::Ap}; }
    void step() override;
    std::string conclude() override;
    bool is_result(std::string_view error) const override {
        return errors::is(error, errors::WrongType);
    }

    void write(kv::Command command, dial::Choice choice, Answered answered);
    void increment();
    void change_place();
    void increment_bounded();
    void read_bounded();
    void write_and_read();
    void break_connections();
    void judge_quorum(uint32_t machine, Duration begun, const execute::Outcome& outcome, Fate fate);
    size_t begin_story();
    void continue_stories();
    // Runs `steps` commands of a story (a script for one key), each right after the previous reply.
    void continue_story(size_t number, uint32_t machine, size_t steps);
    static kv::Command command_of(size_t story, const KeyStory::Step& step);
    static std::string answer_in(const kv::Reply& reply);
    int64_t wall_ms() const { return (now() + wall_offset_) / milliseconds(1); }
    static kv::Command read_of_counter(size_t counter);
    static kv::Command read_of_place(size_t place);

    // Describes how the replicas differ. Empty if all owners agree and only owners have cells.
    std::string difference(bool with_tombstones) const;
    std::string judge_values();
    void judge_counter(size_t counter, int64_t value);
    void judge_place(size_t place, const kv::Reply& shown);
    std::string judge_stories();
    bool loses_nodes() const { return world_.roster == "changing"; }
    bool is_connected() const { return world_.trial == "ap_connected"; }

    std::vector<Counter> counters_;
    std::vector<Place> places_;
    int64_t bounded_sum_ = 0;  // the sum of the acknowledged increments
    uint64_t own_writes_ = 0;
    std::vector<ToldKey> stories_;
    std::vector<size_t> told_;  // indexes of the key scripts that are still running
    std::vector<uint32_t> were_running_;
    Duration wall_offset_{}, next_break_{};
    bool are_clocks_right_ = true;
};

}  // namespace asterias::sim
