// facet/certificate/records.h: the stored certificates of the proxy and the ACME account, and when
// ACME works on a certificate.
#pragma once

#include "base/result.h"
#include "base/time.h"
#include "facet/certificate/limits.def"
#include "wire/members.h"

namespace asterias::certificate {

// The certificates of the proxy and the ACME account, as they are stored
// (docs/internals/formats/names.md). Times are milliseconds since 1970.
// Threading: values and pure functions.

// The keys of the rules in @names. The prefix is followed by the name of a certificate.
inline constexpr std::string_view kPrefix = "certificate ", kAccountKey = "acme account";
// The certificate with this name serves the hosts that no other one has.
inline constexpr std::string_view kDefaultName = "default";

// Stands for the ID of a master key in a secret that a backup has left out (facet/secrets).
inline constexpr std::string_view kLeftOut = "left-out";

struct Secret {
    std::string master_key{};  // the ID of the key that encrypted the text, or empty if it is plain
    std::string text{};

    WIRE_FIELDS(master_key, text)
};

struct Issued {
    std::string chain{};  // PEM
    Secret key{};
    std::vector<std::string> hosts{};  // in lower case
    std::string issuer{}, serial{};
    int64_t not_before_ms = 0, not_after_ms = 0;

    int64_t lifetime_ms() const { return not_after_ms - not_before_ms; }
    bool is_valid_at(int64_t now_ms) const {
        return not_before_ms <= now_ms && now_ms <= not_after_ms;
    }
    WIRE_FIELDS(chain, key, hosts, issuer, serial, not_before_ms, not_after_ms)
};

// How far ACME has come with the next certificate.
struct Renewal {
    std::vector<std::string> hosts{};  // sorted
    bool is_asked = false;             // an operator wants a certificate now
    std::string order{};               // the URL of the order under way, or empty
    Secret key{};                      // for the certificate of that order
    uint64_t account = 0;              // Account::serial at the last attempt
    uint32_t failures = 0;             // in a row
    std::string trouble{};             // why the last attempt has failed
    int64_t retry_ms = 0;              // no attempt begins earlier, unless an operator asks
    int64_t hold_ms = 0;               // from Retry-After; no attempt begins earlier

    WIRE_FIELDS(hosts, is_asked, order, key, account, failures, trouble, retry_ms, hold_ms)
};

struct Certificate {
    std::optional<Issued> issued{};    // what the proxy serves
    std::optional<Renewal> renewal{};  // set if ACME manages the certificate

    WIRE_FIELDS(issued, renewal)
};

// It exists only if an operator has accepted the terms of this directory.
struct Account {
    uint64_t serial = 0;  // differs after each change
    std::string directory{};
    std::string authorities{};  // PEM for the directory's server, or empty for the system's
    std::string email{};
    Secret key{};
    std::string thumbprint{};  // of the public key (RFC 7638), which is all that http-01 needs
    std::string binding_id{};  // of an external account, or empty
    Secret binding_key{};

    WIRE_FIELDS(serial, directory, authorities, email, key, thumbprint, binding_id, binding_key)
};

// Errors of these two: InvalidArgument.
Result<> check_name(std::string_view name);
// Reads the hosts of an order, which are separated by commas.
Result<std::vector<std::string>> read_hosts(std::string_view list);
// Returns true for a name in lower case that SNI can select, such as "*.shop.example".
bool is_host(std::string_view text);

// When ACME works on a certificate.
// 1. A certificate is renewed when a third of its lifetime is left.
// 2. Let's Encrypt allows five failed validations of a host in an hour. The pauses after failures
//    allow four attempts in the first hour, and four in a day later on.
// 3. No order follows a success within a third of the lifetime, even if a clock is wrong.
// 4. An operator can end these pauses, but one that the CA has asked for only by changing the
//    account or the hosts.
// Threading: pure functions.

// Requires: `one` has a renewal.
int64_t next_attempt_ms(const Certificate& one, const Account& account);
// Returns true if the certificate has expired, or will so soon that an operator should know.
bool expires_soon(const Issued& issued, int64_t now_ms);

void ask_now(Renewal& renewal);
// `pause` is what the CA has asked for, or zero.
void note_failure(Renewal& renewal, std::string trouble, Duration pause, int64_t now_ms);
// Requires: `one` has a renewal.
void note_success(Certificate& one, Issued issued, int64_t now_ms);

// Returns true if the records differ only in how far an order has come, and in its failures.
bool differ_in_progress(const Certificate& before, const Certificate& after);

}  // namespace asterias::certificate
