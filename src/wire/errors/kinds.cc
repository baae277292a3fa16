#include "wire/errors/kinds.h"

#include <algorithm>
#include <ranges>
#include <utility>

namespace asterias::errors {
namespace {

constexpr std::pair<std::string_view, Kind> kCodeWords[] = {
    {"TRYAGAIN", TryAgain},
    {"CLUSTERDOWN", ClusterDown},
    {"UNKNOWN", Unknown},
    {"ERR", Err},
    {"AMQP", Amqp},
    {"BACKLOG", Backlog},
    {"BUSY", Busy},
    {"BUSYKEY", BusyKey},
    {"COMPACTED", Compacted},
    {"CONFLICT", Conflict},
    {"COORDINATION", Coordination},
    {"CORRUPT", Corrupt},
    {"CROSSKEYSPACE", CrossKeyspace},
    {"EXECABORT", ExecAbort},
    {"EXISTS", Exists},
    {"FENCED", Fenced},
    {"FULL", Full},
    {"LIMIT", Limit},
    {"LOADING", Loading},
    {"LOCKED", Locked},
    {"LOOP", Loop},
    {"MASTERDOWN", MasterDown},
    {"NOAUTH", NoAuth},
    {"NOCLAIM", NoClaim},
    {"NOGROUP", NoGroup},
    {"NOKEYSPACE", NoKeyspace},
    {"NOLEASE", NoLease},
    {"NOMEMBER", NoMember},
    {"NOPERM", NoPerm},
    {"NORESULT", NoResult},
    {"NOTBUSY", NotBusy},
    {"NOTFOUND", NotFound},
    {"OOM", OutOfMemory},
    {"READONLY", ReadOnly},
    {"REFUSED", Refused},
    {"REUSED", Reused},
    {"SKIPPED", Skipped},
    {"THROTTLED", Throttled},
    {"UNBLOCKED", Unblocked},
    {"WRONGMODE", WrongMode},
    {"WRONGPASS", WrongPass},
    {"WRONGTYPE", WrongType},
};

enum class PhrasePosition : uint8_t { Start, End, Anywhere };
using enum PhrasePosition;

struct Phrase {
    Kind kind;
    PhrasePosition place;
    std::string_view text;
    Kind general = None;  // the error must also have this general kind, unless it is None
};

// The protocol of Redis gives an error only its text. Released versions send these phrases and
// search for them, so none may change.
constexpr Phrase kPhrases[] = {
    // The errors of Redis itself, which the tools also get from a real Redis.
    {Moved, Start, "MOVED"},
    {TooManyClients, Start, "ERR max number of clients"},
    {NoKey, End, "no such key"},
    {NoLibrary, End, "Library not found"},
    {MissingOperand, Anywhere, "no such key"},
    {MissingOperand, Anywhere, "NOGROUP"},
    {MissingOperand, Anywhere, "index out of range"},
    {MissingOperand, Anywhere, "key to exist"},
    {BadDump, Start, "ERR Bad data"},
    // A node of 0.5.0 names no kind for these.
    {DiskFull, Anywhere, "the disk of the leader is full", TryAgain},
    {Internal, Start, "ERR nothing was done: the command met an internal error"},
    {NotFinalized, Anywhere, "upgrade finalize"},
    {ValueTooLarge, Start, "ERR the batch is larger than "},
    // Only the command line asks for these. It sees the first four without their code words.
    {JobRefused, Start, "the program cannot run: "},
    {NoFile, End, "no such file"},
    {NoBucket, Start, "there is no such bucket"},
    {NoSuchKeyspace, Start, "there is no such keyspace"},
    {OtherKeyspace, Anywhere, "must be in the keyspace"},
    {LostCursor, End, "again with cursor 0"},
    {QuotedCoordination, Anywhere, ": COORDINATION "},
};

// An error that names one of these limits has this kind.
constexpr std::pair<std::string_view, Kind> kLimits[] = {
    {"value-bytes-max", ValueTooLarge},
    {"queue-message-bytes-max", ValueTooLarge},
    {"topic-batch-bytes-max", ValueTooLarge},
    {"ap-value-bytes-max", ValueTooLarge},
    {"ap-command-bytes-max", ValueTooLarge},
    {"reply-bytes-max", ReplyTooLarge},
    {"effects-bytes-max", WorkTooLarge},
    {"effects-records-max", WorkTooLarge},
    {"keys-max", WorkTooLarge},
    {"transaction-commands-max", WorkTooLarge},
    {"transaction-bytes-max", WorkTooLarge},
    {"sort-bytes-max", WorkTooLarge},
    {"bitop-bytes-max", WorkTooLarge},
    {"etcd-response-bytes-max", EtcdResponseTooLarge},
    {"topics-max", TooManyTopics},
    {"queue-definitions-max", TooManyQueues},
    {"job-programs-max", JobRefused},
};

Kind general_kind(std::string_view error) {
    // This refusal has the code word of Redis, and means what TRYAGAIN does.
    if (error.starts_with("BUSY Redis is busy running a script.")) return TryAgain;
    const std::string_view word = code_word(error);
    for (const auto& [known, kind] : kCodeWords)
        if (word == known) return kind;
    return Other;
}

Kind wider_kind(Kind kind) {
    if (kind >= ValueTooLarge && kind <= TooManyQueues) return OverLimit;
    return kind == NoKey ? MissingOperand : kind;
}

bool has_phrase(std::string_view error, const Phrase& phrase) {
    if (phrase.place == Start) return error.starts_with(phrase.text);
    return phrase.place == End ? error.ends_with(phrase.text) : error.contains(phrase.text);
}

constexpr size_t kSearchedBytesMax = 1024;

// The phrases that may directly precede the name of a limit.
constexpr std::string_view kLeads[] = {"(",       "than ",    "exceed ", "exceeds ",
                                       "within ", "half of ", "bytes, ", "reached its "};

// These errors do not name their limit. Most of them use the wording of Redis or etcd.
constexpr std::pair<std::string_view, std::string_view> kUnnamed[] = {
    {"Protocol error: too big request", "request-bytes-max"},
    {"Protocol error: invalid bulk length", "request-bytes-max"},
    {"etcdserver: request is too large", "etcd-request-bytes-max"},
    {"etcdserver: too many operations in txn", "etcd-txn-operations-max"},
    {"keyspaces, and no more can be made", "keyspaces-max"},
};

constexpr std::string_view kNameCharacters = "abcdefghijklmnopqrstuvwxyz0123456789-";

const limits::Limit* limit_at_start(std::string_view text) {
    for (const auto& [phrase, name] : kUnnamed)
        if (text.starts_with(phrase)) return limits::find(name);
    for (const std::string_view lead : kLeads) {
        if (!text.starts_with(lead)) continue;
        text.remove_prefix(lead.size());
        return limits::find(text.substr(0, text.find_first_not_of(kNameCharacters)));
    }
    return nullptr;
}

// An error with a code word of its own, such as FULL, is no OverLimit.
bool names_limit_of(std::string_view error, Kind general, Kind kind) {
    const bool is_any = kind == OverLimit;
    if (is_any ? general != Err : !std::ranges::count(kLimits | std::views::values, kind))
        return false;
    if (kind == TooManyQueues && general != Err) return false;
    const limits::Limit* limit = limit_in(error);
    return limit && (is_any || std::ranges::count(kLimits, std::pair(limit->name, kind)) > 0);
}

}  // namespace

Kind classify(std::string_view error, std::initializer_list<Kind> specific, Kind named) {
    const Kind general = general_kind(error);
    if (named != None) {
        for (const Kind kind : specific)
            if (kind == named || kind == wider_kind(named)) return kind;
        return general;
    }
    for (const Kind kind : specific) {
        for (const Phrase& phrase : kPhrases)
            if (phrase.kind == kind && (phrase.general == None || phrase.general == general) &&
                has_phrase(error, phrase))
                return kind;
        if (names_limit_of(error, general, kind)) return kind;
    }
    return general;
}

const limits::Limit* limit_in(std::string_view error) {
    // A not-found error may name a limit that removed the item, but is not a refusal by that limit.
    if (is(error, NotFound, LostCursor) || error.contains(", on @user_")) return nullptr;
    // These errors quote any text of a client that has not logged in, even with apostrophes.
    if (error.starts_with("ERR unknown ") || error.starts_with("ERR Syntax error")) return nullptr;
    error = error.substr(0, kSearchedBytesMax);
    const auto is_in_word = [error](size_t at) {
        return at < error.size() && kNameCharacters.contains(error[at]);
    };
    bool is_quoted = false;
    for (size_t at = 0; at < error.size(); ++at) {
        const bool follows_word = at > 0 && is_in_word(at - 1);
        // An apostrophe, as in "the leader's", neither opens nor closes a quotation.
        if (error[at] == '\'') is_quoted = is_quoted ? is_in_word(at + 1) : !follows_word;
        if (is_quoted || follows_word) continue;
        if (const limits::Limit* limit = limit_at_start(error.substr(at))) return limit;
    }
    return nullptr;
}

}  // namespace asterias::errors
