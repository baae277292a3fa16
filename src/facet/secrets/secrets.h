// facet/secrets/secrets.h: the secrets among the items of a backup.
// The caller names the facet of the keyspace, because a user's data can look like any record.
// Threading: pure functions and values.
#pragma once

#include <algorithm>
#include <map>
#include <set>
#include <string>

#include "base/ascii.h"
#include "core/store/facet.h"
#include "core/store/items.h"

namespace asterias::secrets {

// Recognises the credentials among HTTP headers by the headers' names.
// Threading: pure functions.

// A valid value of a header. It is shorter than any value that it replaces, so limits still hold.
inline constexpr std::string_view kLeftOutHeader = "~";

inline bool is_credential(std::string_view name) {
    constexpr std::string_view kWords[] = {
        "-authorization-", "-auth-",     "-cookie-",     "-token-",
        "-secret-",        "-password-", "-credential-", "-credentials-",
        "-api-key-",       "-apikey-",   "-access-key-", "-subscription-key-"};
    std::string words = "-" + lower_case(name) + "-";
    std::ranges::replace(words, '_', '-');
    return std::ranges::any_of(kWords, [&](std::string_view word) { return words.contains(word); });
}

inline constexpr kv::Facet kFacets[] = {kv::Facet::Names, kv::Facet::Flows, kv::Facet::Jobs,
                                        kv::Facet::Mqtt};

// Returns the encoded items with a mark in place of each secret. Errors: Corrupt.
Result<Bytes> leave_out(kv::Facet facet, const Bytes& items);

// Collects the names of the things whose secrets are marked as left out, such as "bridge cloud".
class Gaps {
public:
    // Requires: the items of a keyspace come in the order of the backup.
    void note(kv::Facet facet, const kv::Item& item);
    std::vector<std::string> names() const { return {names_.begin(), names_.end()}; }

private:
    std::map<std::string, std::string> jobs_;  // the names of jobs, by the keys of their specs
    std::set<std::string> names_;
};

// What an operator has to do after a restore, for the names of Gaps that begin with `prefix`.
struct Remedy {
    std::string_view prefix;
    kv::Facet facet;
    std::string_view advice;
};
inline constexpr Remedy kRemedies[] = {
    {"acme ", kv::Facet::Names, "run asterias certificate acme set"},
    {"certificate ", kv::Facet::Names,
     "run asterias certificate add, unless ACME manages the certificate"},
    {"route ", kv::Facet::Names, "run asterias route apply"},
    {"check of ", kv::Facet::Names, "register the instances again"},
    {"bridge ", kv::Facet::Mqtt, "run asterias mqtt bridge add"},
    {"job ", kv::Facet::Jobs,
     "kill each job and start it again. The replicas of PostgreSQL need no action"},
    {"flows", kv::Facet::Flows, "start the runs again that fail for this reason"},
    {"queued calls", kv::Facet::Flows, "send the calls again that fail for this reason"}};

}  // namespace asterias::secrets
