#include "wire/errors/limit.h"

#include <utility>

#include "wire/errors/kinds.h"

namespace asterias::errors {
namespace {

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

}  // namespace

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
