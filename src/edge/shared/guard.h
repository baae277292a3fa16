// edge/shared/guard.h: who may come in. The door asks; how passwords are compared, and how
// users are stored, is the composition root's. Threading: called on any shard with a door.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "base/log.h"
#include "core/users/change.h"
#include "edge/shared/limits.def"
#include "edge/shared/users/account.h"
#include "edge/shared/users/audit.h"
#include "port/net.h"
#include "port/shard.h"

namespace asterias::edge {

// Who is no other; there is always such a user.
inline constexpr const char* kDefaultUser = "default";

inline constexpr std::string_view kBusyPasswords =
    "TRYAGAIN nothing was done: too many passwords are being checked; send the command again";

class Passes;

class Guard {
public:
    enum class Verdict : unsigned char {
        Right,
        Wrong,  // no such user, or another password; not told apart
        Busy,   // too many are being checked; nothing is known
    };
    using Done = std::move_only_function<void(Verdict)>;

    virtual ~Guard() = default;
    // Whether a client has to log in.
    virtual bool required() const = 0;
    // Whether there is such a user.
    virtual bool knows(const std::string& user) const = 0;
    // Tells that nobody waits for the verdict any more; on the shard that asked, at any time.
    using GiveUp = std::move_only_function<void()>;
    // Calls `done` once, on `shard`, maybe before this returns; also when it was given up. `host`:
    // of the client.
    virtual GiveUp check(port::Shard& shard, std::string host, std::string user,
                         std::string password, Done done) = 0;

    // The present users. If this is null, the guard stores none, and need not have what follows.
    virtual DirectoryPtr directory() const { return nullptr; }
    virtual Passes* passes() { return nullptr; }
    // Whether check() has found this password right, and the user still has it.
    virtual bool remembers(const std::string& /*user*/, std::string_view /*password*/) const {
        return false;
    }
    // SHA-256, in hexadecimal digits.
    virtual std::string digest(std::string_view /*token*/) const { return {}; }
    virtual std::string random_digits(size_t /*count*/) const { return {}; }
    // SCRAM (RFC 5802) with the SHA-2 function of so many `bits`. A name without a credential gets
    // a salt too, which is the same on all nodes of the `cluster`.
    struct Salt {
        std::string bytes;
        uint32_t iterations = 0;
    };
    virtual Salt scram_salt(unsigned /*bits*/, const std::string& /*user*/,
                            std::string_view /*cluster*/) const {
        return {};
    }
    // Returns the server's signature of the dialogue if the client's proof is right.
    virtual std::optional<std::string> scram_signature(unsigned /*bits*/,
                                                       const std::string& /*user*/,
                                                       std::string_view /*dialogue*/,
                                                       std::string_view /*proof*/) const {
        return std::nullopt;
    }
    // Returns the hash for a rule #HASH. Errors: InvalidArgument.
    virtual Result<std::string> scram_hash(unsigned /*bits*/, const Salt&,
                                           std::string_view /*salted_password*/) const {
        return fail(Errc::InvalidArgument, "this node cannot store users");
    }
    virtual void with_audit(const std::function<void(Audit&)>& /*use*/) {}
    virtual size_t acl_log_entries_max() const { return 0; }

    // Called once, on the shard that asked, never inside the call. It receives the number of users
    // that were removed, when the nodes that are up enforce the change. Errors: those of
    // users::changed(); Timeout (the outcome is unknown); Unavailable, Closed (nothing was done).
    using Changed = std::move_only_function<void(Result<size_t>)>;
    // Its rules may have passwords, as >password and <password. A change without edits only
    // brings directory() up to date.
    virtual void change(port::Shard&, Actor, users::Change, Changed) {}
    // These two use the setting aclfile.
    virtual void load_file(port::Shard&, Actor, Changed) {}
    virtual void save_file(port::Shard&, Changed) {}
};

// The delay of the answer, which doubles with each failure in a row.
Duration wait_after_wrong_password(uint32_t failures);
std::string host_of(const port::PeerIdentity& peer);

// Logs at most one line a second for a door.
class WrongPasswordLog {
public:
    explicit WrongPasswordLog(const Log& log) : log_(log) {}
    void add(const std::string& peer, Instant now);

private:
    Log log_;
    std::optional<Instant> logged_at_;
    uint64_t not_shown_ = 0;
};

}  // namespace asterias::edge
