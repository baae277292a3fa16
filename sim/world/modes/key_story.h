// sim/world/modes/key_story.h: the commands on one key of the mode `ap`, which is filled, given
// deadlines, emptied, deleted and made again, and their judge. It follows the table of merges in
// docs/guide/consistency.md.
//
// 1. While the writes are sure and do not overlap, every sure reply is that of Redis.
//
// These hold in the end for a key of one type, whatever the quorums were:
// 2. An acknowledged element stays, unless a removal or a deadline may have met it. A deadline that
//    was replaced in time takes nothing, unless a minority has served the key behind it.
// 3. An element does not outlive a deadline that nothing has replaced.
// 4. The deadline of the key is one that was set, and not surely replaced.
// 5. A key that was never empty keeps its deadline.
// Pure.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/prng.h"

namespace asterias::sim {

class KeyStory {
public:
    enum class Type : uint8_t { Counter, Hash, Set };
    enum class Verb : uint8_t {
        Add,  // an element that is named by the number of the step, or 1 to a counter
        Remove,
        Delete,
        Reset,  // SET to 0
        ResetKeepingDeadline,
        Expire,
        Persist,
        // The following only read.
        Has,
        List,
        Deadline,
    };
    static constexpr int64_t kNeverMs = INT64_MAX;
    // No clock reaches the deadlines from here on.
    static constexpr int64_t kFarMs = 4'102'444'800'000;

    // All times are those of a wall clock that is right.
    struct Step {
        Verb verb = Verb::Add;
        Type type = Type::Hash;
        size_t element = 0;
        int64_t deadline_ms = 0;
        int64_t begun_ms = 0, ended_ms = kNeverMs;  // never, while it may still take effect
        bool is_refused = false;
        // A number, OK, nil, WRONGTYPE, or each element with a blank behind it, ascending.
        std::optional<std::string> answer{};
        bool is_sure = false;       // it has read a majority of the owners, and a majority has it
        bool has_majority = false;  // a majority could be reached

        bool writes() const { return verb < Verb::Has && !is_refused; }
    };

    struct Manner {
        Type type = Type::Hash;
        bool changes_type = false, has_near_deadlines = false, deletes = false;
        // It gets an element and a near deadline, which is renewed. Then it only gets elements.
        bool is_session = false;
    };

    explicit KeyStory(Manner manner) : manner_(manner) {}

    bool is_over() const { return steps.size() >= (manner_.is_session ? 8 : 20); }
    bool is_renewed_session() const { return manner_.is_session && steps.size() >= 3; }
    // Appends a step, and returns its number.
    size_t draw(Prng& prng, int64_t now_ms);
    // The two reads by which it is judged, after all copies have become equal.
    std::vector<Step> last_reads() const;

    struct Verdict {
        std::string breach{};  // empty if there is none
        // By rule 1: the replies that were compared, and the deadlines that passed.
        size_t exact = 0, expired = 0;
    };
    // `last` are the answered last_reads().
    Verdict judge(const std::vector<Step>& last, bool are_clocks_right) const;

    std::vector<Step> steps;

private:
    // The key in Redis.
    struct Model {
        std::optional<Type> type;
        std::set<size_t> elements;
        int64_t count = 0, deadline_ms = 0;

        bool expire(int64_t now_ms);
        std::string run(const Step& step);
        std::string run_on_type(const Step& step);
    };

    Verdict replay(const std::vector<Step>& all, bool are_clocks_right) const;
    bool may_have_lost(const Step& added, bool are_clocks_right) const;
    bool has_surely_expired(const Step& added, int64_t now_ms) const;
    bool is_replaced(const Step& expire, int64_t before_ms) const;
    bool must_have_deadline() const;

    Manner manner_;
    Model guess_;  // as if all steps took effect
};

}  // namespace asterias::sim
