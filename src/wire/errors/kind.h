// wire/errors/kind.h: the kinds of error replies. kinds.h has the functions that test for them.
#pragma once

#include <cstdint>
#include <string_view>

namespace asterias::errors {

enum class Kind : uint8_t {
    None,   // the reply is not an error, or does not name its kind
    Other,  // the code word has no kind of its own

    // General kinds, named after their code words.
    TryAgain,     // nothing was done, and another try may succeed
    ClusterDown,  // like TryAgain, because no leader could be reached
    Unknown,      // the write may or may not take effect
    Err,
    Amqp,  // the message begins with an AMQP reply code
    Backlog,
    Busy,
    BusyKey,
    Compacted,
    Conflict,
    Coordination,
    Corrupt,
    CrossKeyspace,
    ExecAbort,
    Exists,
    Fenced,
    Full,
    Limit,
    Loading,
    Locked,
    Loop,
    MasterDown,
    NoAuth,
    NoClaim,
    NoGroup,
    NoKeyspace,
    NoLease,
    NoMember,
    NoPerm,
    NoResult,
    NotBusy,
    NotFound,
    OutOfMemory,
    ReadOnly,
    Refused,
    Reused,
    Skipped,
    Throttled,
    Unblocked,
    WrongMode,
    WrongPass,
    WrongType,

    // Specific kinds. Their numbers travel between nodes, so add a new kind at the end.
    Plain = 128,  // the error has only its general kind, whatever its sentence quotes
    DiskFull,
    Overloaded,
    LeaderChanged,
    Moved,          // for routers only; a client never receives it
    Internal,       // the command hit a bug in the server
    NotFinalized,   // the command needs `asterias upgrade finalize`
    NotSupported,   // the node does not have the command
    ChangeInDoubt,  // a change of the catalogue may or may not take effect
    OverLimit,      // any ERR that names a limit
    ValueTooLarge,
    ReplyTooLarge,
    WorkTooLarge,
    EtcdResponseTooLarge,
    TooManyClients,
    TooManyTopics,
    TooManyQueues,
    JobRefused,
    NoKey,
    NoBucket,
    NoFile,
    NoLibrary,
    NoSuchKeyspace,
    MissingOperand,  // the key, the index or the group that the command needs does not exist
    OtherKeyspace,   // SORT names keys outside the keyspace of the sorted key
    LostCursor,
    BadDump,
    QuotedCoordination,  // a tool's message that quotes a COORDINATION reply
};
using enum Kind;

// The constant text of an error, with its specific kind.
struct Text : std::string_view {
    Kind kind = Plain;
};

}  // namespace asterias::errors
