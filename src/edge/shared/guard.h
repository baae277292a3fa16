// edge/shared/guard.h: who may come in. The door asks; how passwords are kept and compared is the
// composition root's. Threading: called on any shard with a door.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "base/log.h"
#include "port/net.h"
#include "port/shard.h"

namespace asterias::edge {

// Who is no other; there is always such a user.
inline constexpr const char* kDefaultUser = "default";

inline constexpr std::string_view kBusyPasswords =
    "TRYAGAIN nothing was done: too many passwords are being checked; send the command again";

struct User {
    std::string name;  // empty if no users are configured
    bool reads_only = false;
};

class Guard {
public:
    enum class Verdict : unsigned char {
        Right,
        Wrong,  // no such user, or another password; not told apart
        Busy,   // too many are being checked; nothing is known
    };
    using Done = std::move_only_function<void(Verdict)>;

    virtual ~Guard() = default;
    // Whether there are users. Without any, every connection may do everything.
    virtual bool required() const = 0;
    // Whether there is such a user.
    virtual bool knows(const std::string& user) const = 0;
    virtual bool reads_only(const std::string& /*user*/) const { return false; }
    // Tells that nobody waits for the verdict any more; on the shard that asked, at any time.
    using GiveUp = std::move_only_function<void()>;
    // Calls `done` once, on `shard`, maybe before this returns; also when it was given up. `host`:
    // of the client.
    virtual GiveUp check(port::Shard& shard, std::string host, std::string user,
                         std::string password, Done done) = 0;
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
