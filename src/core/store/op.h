// core/store/op.h: the operations that a command can name, their flags, and the view of a command
// that its evaluation reads.
#pragma once

#include <cstdint>
#include <vector>

#include "base/bytes.h"
#include "base/ids.h"

namespace asterias::kv {

struct Command;

enum class Op : uint8_t {
    Get = 1,
    Set = 2,  // number2: a Verb
    Del = 3,
    Exists = 4,  // number: 1 if it counts as a use of the keys (TOUCH)
    IncrBy = 5,  // number: the increment
    MGet = 6,
    MSet = 7,
    Ttl = 8,       // replies ms left, or the deadline with kAbsolute; -1 no expiry, -2 no key
    ExpireAt = 9,  // sets the deadline to `number` ms, which is absolute unless kRelative
    Persist = 10,
    Type = 11,
    StrLen = 12,
    Append = 13,
    GetDel = 14,
    GetEx = 15,        // Get that sets the deadline (kExpire) or removes it (kPersist)
    MSetNx = 16,       // sets all keys and replies 1, or replies 0 if any key exists
    IncrByFloat = 17,  // value: the increment as text
    SetRange = 18,     // number: offset, not negative
    GetRange = 19,     // number, number2: first and last byte, from the end if negative
    Lcs = 20,     // two keys; kLength, kIndexes, kMatchLengths; number: the shortest match shown
    Rename = 21,  // two keys; with kNx, only if the second is absent, and replies 1 or 0
    Copy = 22,    // two keys, the second in database `number`; kReplace, kTake; replies 1 or 0
    Object = 23,  // number: a value of the enum Asked
    // Returns for each key a number that changes whenever the key does, which WATCH compares. It is
    // negative while the key is absent, and may then change more often than the key.
    Version = 24,
    // Valid only in a batch. Unless Version still returns `number`, the batch replies Nil.
    IfVersion = 25,
    // Runs the commands of `batch` atomically and in order, and returns the replies of all but
    // IfVersion. An error does not stop the batch, but an exceeded limit fails all of it.
    // With a value it is a step of a transaction over groups (core/transaction/step.h).
    Batch = 26,
    // Commands without keys, on all keys of the keyspace in `database`; see core/store/span.h.
    Flush = 27,  // deletes the keys, in every database if `number` is 1
    Count = 28,
    Keys = 29,  // values: a glob pattern
    // values: a glob pattern and the user key to begin at. number: how many records to examine.
    // number2: 0 for any type, 1 for an unknown type, or else the number of the type plus 1.
    // Replies [the key to resume at, or nil; [keys]].
    Scan = 30,
    RandomKey = 31,  // replies [the number of keys; a random key, or nil]
    // Internal. The value is an instruction for core/catalogue. Clients cannot send this operation.
    Boundary = 32,
    // Runs the row of facet/all/commands.def that `number` selects. The values are the arguments
    // other than keys, as the client sent them. The row's function parses them.
    Call = 33,
    // Backup and Restore go to the group of `keyspace`, even while keys move.
    Backup = 34,   // reads a frozen view; see ViewStep in items.h
    Restore = 35,  // value: a step of core/catalogue/restore.h, which evaluates it
    // Internal steps of core/transaction/step.h. Step writes, and Peek only reads.
    Step = 36,
    Peek = 37,
};
inline constexpr uint8_t kLastOp = 37;

// The fixed properties of an operation.
struct OpTraits {
    static constexpr uint8_t kMany = 255;
    uint8_t keys_least, keys_most;
    uint8_t values;     // the number of values, or kMany for one per key
    bool write;         // the operation may change state by itself
    bool grows;         // the operation uses more space than it frees
    bool needs_values;  // if false, records are read without their values; see part_read()
    bool span;          // reads all keys, is evaluated separately, and cannot be in a batch
    bool strings;       // the operation fails if a key holds a type other than string
};
const OpTraits& traits(Op op);

namespace flag {
inline constexpr uint16_t kNx = 1;   // only if the key is absent (Set), has no deadline (ExpireAt)
inline constexpr uint16_t kXx = 2;   // only if the key exists
inline constexpr uint16_t kGet = 4;  // Set: answer the old value
inline constexpr uint16_t kKeepTtl = 8;     // Set: keep the deadline
inline constexpr uint16_t kExpire = 16;     // Set: `number` is a deadline
inline constexpr uint16_t kRelative = 32;   // `number` counts from the leader's evaluation
inline constexpr uint16_t kGt = 64;         // ExpireAt: only if later than the present deadline
inline constexpr uint16_t kLt = 128;        // ExpireAt: only if sooner
inline constexpr uint16_t kAbsolute = 256;  // Ttl: the deadline itself
inline constexpr uint16_t kPersist = 512;   // GetEx: remove the deadline
inline constexpr uint16_t kReplace = 1024;  // Copy: overwrite an existing key
inline constexpr uint16_t kTake = 2048;     // Copy: delete the source (MOVE)
inline constexpr uint16_t kLength = 4096;   // Lcs: reply only the length
inline constexpr uint16_t kIndexes = 8192;  // Lcs: reply the positions of the matches
inline constexpr uint16_t kMatchLengths = 16384;  // Lcs: with kIndexes, add their lengths
}  // namespace flag

// Command::number2 of Set, GetEx and ExpireAt: the command that an error about the deadline names.
enum class Verb : uint8_t { Set, SetEx, PSetEx, GetEx, Expire, PExpire };
inline constexpr uint8_t kLastVerb = static_cast<uint8_t>(Verb::PExpire);
// Command::number of Object.
enum class Asked : uint8_t { Encoding, References, IdleSeconds, Frequency, Bytes };
inline constexpr uint8_t kLastAsked = static_cast<uint8_t>(Asked::Bytes);

// The identity that a user gives a request with ASTERIAS.REQUEST. Each pair of client and sequence
// takes effect once, even if it is resent through another connection or node.
struct ClientRequest {
    Bytes client;  // empty if the request has no identity
    uint64_t sequence = 0;
    bool operator==(const ClientRequest&) const = default;
};

// The operation and the arguments of a Command, which converts to this view and must outlive it.
struct CommandView {
    Op op;
    uint16_t flags, database;
    int64_t number, number2;
    const std::vector<Bytes>& keys;
    const std::vector<Bytes>& values;
    const Command& whole;

    bool is_write() const;
};

}  // namespace asterias::kv
