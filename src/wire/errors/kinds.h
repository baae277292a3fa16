// wire/errors/kinds.h: classifies the error replies that code needs to tell apart. Pure.
//
// 1. Each error has one general kind, which follows from its first word, the code word.
// 2. A specific kind follows from a phrase in the text. A caller receives only the specific kinds
//    that it asks for, so a new specific kind changes no existing branch.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <string_view>

#include "wire/limits/table.h"

namespace asterias::errors {

enum class Kind : uint8_t {
    None,   // the reply is not an error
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

    // Specific kinds.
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

// Returns the first of the kinds in `specific` that the error has, or else its general kind.
Kind classify(std::string_view error, std::initializer_list<Kind> specific = {});

// Classifies a kv::Reply or a resp::Value. The text of a successful reply is not read.
template <typename Reply>
    requires requires(Reply reply) { reply.text.view(); }
Kind classify(const Reply& reply, std::initializer_list<Kind> specific = {}) {
    return reply.kind == decltype(reply.kind)::Error ? classify(reply.text.view(), specific) : None;
}

// Whether a text or a reply is an error of one of these kinds, general or specific.
template <typename Error, typename... Kinds>
bool is(const Error& error, Kinds... kinds) {
    const Kind found = classify(error, {kinds...});
    return ((found == kinds) || ...);
}

// Whether the error is transient, so that nothing was done and a retry may succeed.
template <typename Error>
bool is_passing(const Error& error) {
    return is(error, TryAgain, ClusterDown);
}

// Whether Redis clients retry a command automatically after this error. They ignore a code word
// without a message, which only a script can return.
inline bool is_repeated_by_clients(std::string_view error) {
    return is(error, TryAgain, ClusterDown, Loading, ReadOnly, MasterDown) && error.contains(' ');
}

inline std::string_view code_word(std::string_view error) {
    return error.substr(0, error.find(' '));
}
// The text after the code word, or the whole text if it is a single word.
inline std::string_view sentence(std::string_view error) {
    return error.substr(error.find(' ') + 1);
}

// Finds the limit that caused an error. Pure.

// Returns the first limit that the error names as its cause, or null. A name counts if it is in
// parentheses, or follows words such as "longer than". Text in single quotes and errors raised by
// scripts are ignored. A user can still forge a name, so the result serves only metrics and advice.
const limits::Limit* limit_in(std::string_view error);

}  // namespace asterias::errors
