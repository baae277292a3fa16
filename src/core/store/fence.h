// core/store/fence.h: fencing tokens, and how a group judges them
// (docs/internals/adr/0041-locks.md).
// 1. A token is 26 digits: its era, and a number that rises within the era. So tokens compare as
//    text. A restore or a recovery begins a new era.
// 2. A group keeps a mark for each lock: the highest token that a command has brought. It refuses
//    lower tokens, and those of any era but the present one.
// 3. The catalogue names the era. A restored group also stores it, since its leader may not have
//    heard of the newest catalogue, and the marks are not in a backup.
// 4. A group with marks stores their era, too. When it stores a later one, it deletes all marks.
#pragma once

#include <optional>
#include <string>

#include "core/store/evaluation.h"
#include "core/store/limits.def"

namespace asterias::kv {

inline constexpr size_t kTokenBytes = 26;
inline constexpr uint64_t kTokenPartEnd = 10'000'000'000'000;  // above every era and number

std::string token_of(uint64_t era, uint64_t number);
bool is_token(std::string_view text);
// Requires: is_token().
uint64_t era_of(std::string_view token);

// Command::fence. Errors: InvalidArgument, with a whole error reply.
Result<Bytes> make_fence(std::string_view lock, std::string_view token);
bool is_fence(const Bytes& fence);
// A prepared transaction locks this name like a key, so that no later holder passes it.
Bytes locked_name_of(const Bytes& fence);

// What the keys of all marks of a keyspace begin with. The value of each is a token.
Bytes marks_prefix(KeyspaceId keyspace);
// The same without era_key().
Bytes lock_marks_prefix(KeyspaceId keyspace);
// Requires: the command has a fence.
Bytes mark_key(const Command& command);
Bytes era_key(KeyspaceId keyspace);

struct Marks {
    Bytes of_lock, of_era;  // empty if none is stored
};
// The error for a command with this fence, if it may not run.
std::optional<Reply> judge_fence(const Bytes& fence, const Marks& marks, uint64_t era);

struct MarkWrites {
    std::vector<Write> writes{};
    bool drops_all = false;   // first, because they are of an earlier era
    int64_t added_bytes = 0;  // by a mark for a lock that had none
};
// For a command that may run. There are no writes if the mark has its token already.
MarkWrites raise_mark(const Command& command, const Marks& marks);
// Deletes all marks, and stores the era in their place.
std::vector<Write> begin_marks(KeyspaceId keyspace, uint64_t era);

// A leader's own command, which only deletes the marks of earlier eras. Its fence names no lock.
Command era_notice(uint64_t era);
bool is_era_notice(const Command& command);

inline constexpr std::string_view kFenced =
    "FENCED nothing was done: a later holder of this lock has used its token here";
inline constexpr std::string_view kEarlierEra =
    "FENCED nothing was done: the token is older than a restore, a recovery or asterias lock reset";
inline constexpr std::string_view kUnknownEra =
    "TRYAGAIN nothing was done: the leader does not know the era of this token. If that lasts, "
    "the token is of another cluster";

}  // namespace asterias::kv
