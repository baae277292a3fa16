// facet/across/plan.h: divides a command among the groups that hold its keys, and makes one reply
// of theirs.
//
// 1. A command is separable if each group can evaluate its part alone. That holds for MGET, MSET,
//    DEL, EXISTS and WATCH, and for a transaction of these and of commands within one group.
// 2. Any other command is entangled, such as RENAME or SINTERSTORE. The parts then only check what
//    is watched and lock the keys, and the coordinator evaluates the command (remote.h).
// 3. The commands on queues and those on flows are parts of their own, and the last ones, in this
//    order. The last part usually commits without a lock, so it does not hold up its other users.
// Threading: values.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <variant>

#include "core/store/command.h"
#include "core/store/level.h"

namespace asterias::across {

struct Places {
    std::function<GroupId(std::string_view key)> of_key;
    // Of a command without keys, or of a facet. A flush has all groups.
    std::function<std::vector<GroupId>(const kv::Command&)> of_keyless;
    // All groups that may have keys with this beginning.
    std::function<std::vector<GroupId>(std::string_view prefix)> of_prefix{};
    kv::Level level = kv::kNewestLevel;  // of the formats that all groups may store

    // The group of the command's first key. Requires: it has one.
    GroupId of_first_key(const kv::Command& command) const;
};

class Plan {
public:
    struct Part {
        GroupId group;
        std::vector<kv::Command> batch;
    };

    // The reply is the error if the command cannot run over groups.
    static std::variant<Plan, kv::Reply> make(const kv::Command& command, const Places& places);

    const std::vector<Part>& parts() const { return parts_; }  // ascending by group, but for facets
    bool is_entangled() const { return is_entangled_; }
    // Requires: it is separable. False if only the coordinator can tell whether an error in the
    // last part takes all commands back (ASTERIAS.EXPECT).
    bool last_part_may_commit() const { return facets_ > 0 || fatal_from_ >= answers_.size(); }
    // An error in the replies of the first parts that takes all commands back.
    std::optional<kv::Reply> fatal_error_in(const std::vector<kv::Reply>& replies) const;
    // Requires: it is entangled. Adds the replies of the facets' parts to those of the coordinator.
    kv::Reply with_facet(kv::Reply evaluated, std::vector<kv::Reply> replies) const;
    // Requires: it is separable. `replies` has the array of each part. If the reply is that of a
    // batch and no array, the command must not take effect.
    kv::Reply merge(std::vector<kv::Reply> replies) const;
    // True if that reply of merge() says so.
    bool is_refusal(const kv::Reply& merged) const {
        return is_batch_ && merged.kind != kv::Reply::Kind::Array;
    }

private:
    struct Piece {
        GroupId group;
        size_t at = 0;               // among the replies of its part
        std::vector<size_t> keys{};  // their places in the whole command
    };
    struct Answer {  // to one command
        kv::Op op = kv::Op::Get;
        size_t keys = 0;
        std::vector<Piece> pieces{};
    };
    friend class Divider;

    size_t part_of(GroupId group) const;
    kv::Reply merge_one(const Answer& answer, std::vector<kv::Reply>& replies) const;

    std::vector<Part> parts_;
    std::vector<Answer> answers_;
    size_t facets_ = 0;
    std::map<size_t, Piece> facet_replies_;  // by their places among the replies of the batch
    size_t fatal_from_ = SIZE_MAX;
    bool is_batch_ = false, is_entangled_ = false;
};

// Commands that tell the versions of all keys in the batch.
std::vector<kv::Command> versions_of(const std::vector<kv::Command>& batch);

inline constexpr std::string_view kScriptCrosses =
    "CROSSKEYSPACE nothing was done: a transaction cannot have both a SCRIPT or FUNCTION command "
    "and a script that needs several keyspaces or partitions. Send them separately";
inline constexpr std::string_view kScriptEntangled =
    "CROSSKEYSPACE nothing was done: a transaction cannot have both a SCRIPT or FUNCTION command "
    "and a command such as RENAME whose keys lie in different keyspaces or partitions. Send them "
    "separately";

}  // namespace asterias::across
