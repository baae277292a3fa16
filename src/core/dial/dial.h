// core/dial/dial.h: the mode of a keyspace, and what is chosen within it. Threading: values.
#pragma once

#include <optional>
#include <string_view>
#include <tuple>
#include <vector>

#include "base/ids.h"
#include "core/dial/limits.def"

namespace asterias::dial {

enum class Mode : uint8_t {
    Cp = 0,     // a majority acknowledges
    Ap = 1,     // copies without a leader, which merge
    Sync = 2,   // every copy acknowledges
    Async = 3,  // the leader acknowledges alone
};
std::string_view name_of(Mode mode);

// A read has this age if it chooses a lag or a token, and no age.
inline constexpr uint32_t kUsualAgeMs = 1000;
inline constexpr uint32_t kUsualLagMs = 1000;

// The choice of a keyspace, a connection or a request. Unset members come from the level before.
struct Choice {
    // Not for Mode::Ap. A read sees all writes that were acknowledged `age_ms` before it began,
    // except for `lag` of them. With the age 0 it is linearizable.
    std::optional<uint32_t> age_ms{}, lag{};
    // For Mode::Ap: N, R and W. The usual R and W are majorities of N.
    std::optional<uint8_t> copies{}, reads{}, writes{};
    // Only owners count for R and W, and a command fails if too few of them can be reached.
    std::optional<bool> is_strict{};
    // No owner of a counter lacks acknowledged increments of more than this absolute sum.
    std::optional<uint64_t> deviation{};

    bool operator==(const Choice&) const = default;
    auto fields(this auto& m) {
        return std::tie(m.age_ms, m.lag, m.copies, m.reads, m.writes, m.is_strict, m.deviation);
    }
    // This choice, and where it is silent the other one.
    Choice over(const Choice& other) const;
};

// What an operator sets for a keyspace.
struct Terms {
    Choice usual{};
    // Mode::Ap. A string keeps concurrent values until a write with their context replaces them.
    bool keeps_siblings = false;
    // Mode::Ap. A copy takes at most so many writes that some owner lacks, or 0 for no limit.
    uint64_t unsynced_max = 0;
    // Mode::Async. The leader acknowledges alone while no majority is further behind.
    uint32_t lag_ms = kUsualLagMs;
    // Mode::Sync. Writes do not wait for the copies on these nodes. Ascending.
    std::vector<NodeId> excused{};

    bool operator==(const Terms&) const = default;
    auto fields(this auto& m) {
        return std::tie(m.usual, m.keeps_siblings, m.unsynced_max, m.lag_ms, m.excused);
    }
};

// What a client has written and read. A read that brings its token sees nothing older.
class Token {
public:
    struct Mark {
        GroupId group;
        LogIndex index;
        bool operator==(const Mark&) const = default;
    };
    static constexpr size_t kMarksMax = kTokenMarksMax;

    void note(Mark mark);
    // For a write that no single mark describes.
    void note_unknown();
    void merge(const Token& other);

    // The entry that a copy of the group has to have. Nothing: only the leader is sure to have it.
    std::optional<LogIndex> needs(GroupId group) const;
    const std::vector<Mark>& marks() const { return marks_; }
    // It may stand for writes in groups of which it has no mark.
    bool is_partial() const { return is_partial_; }
    bool operator==(const Token&) const = default;

private:
    std::vector<Mark> marks_;  // ascending by group
    bool is_partial_ = false;
};

}  // namespace asterias::dial
