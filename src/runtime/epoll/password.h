// runtime/epoll/password.h: passwords as they are kept (salted scrypt, RFC 7914) and compared.
// "scrypt$14$8$1$SALT$KEY": log2 of N, r, p, then hexadecimal digits. The password's credentials
// for SCRAM (RFC 5802) follow, each as ",scram-sha-256$ITERATIONS$SALT$STORED_KEY$SERVER_KEY".
// A hash of RabbitMQ or Mosquitto (imported_hash.h) may stand in place of the scrypt hash.
// Contract: a comparison takes the same time whatever is wrong, also for a user that there is not.
// No password and no hash ever stands in an error or a log line.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "port/shard.h"
#include "runtime/epoll/limits.def"

namespace asterias::runtime {

inline constexpr size_t kPasswordBytesMax = 1024;

struct ScramKeys {
    unsigned bits = 256;         // of the hash function, 256 or 512
    uint32_t iterations = 4096;  // as in Kafka; a client computes them for each connection
    std::string salt{}, stored_key{}, server_key{};

    bool operator==(const ScramKeys&) const = default;
};
// Fills in the two keys, from the password as a client has salted it.
ScramKeys with_salted_password(ScramKeys keys, std::string_view salted_password);
std::string describe(const ScramKeys& keys);

struct PasswordHash {
    // 16 MiB and some 40 ms: RFC 7914's choice for logins. With log_n 0, `key` is a plain SHA-256.
    uint32_t log_n = 14, r = 8, p = 1;
    std::array<uint8_t, 16> salt{};
    std::array<uint8_t, 32> key{};
    std::vector<ScramKeys> scram{};
    bool has_only_scram = false;  // log_n is then 0, and `key` only identifies the password
    std::string imported{};       // if it is not empty, the same holds

    bool operator==(const PasswordHash&) const = default;
};

// Errors: InvalidArgument, also for what would take more than 64 MiB or a second.
Result<PasswordHash> parse_password_hash(std::string_view text);
// Also accepts the 64 digits of an unsalted SHA-256, as an ACL file of Redis has them, in place of
// the scrypt hash, an imported hash, and a SCRAM credential alone.
Result<PasswordHash> parse_stored_hash(std::string_view text);
std::string describe(const PasswordHash& hash);

// These four are slow: not for a shard's loop. Errors: InvalidArgument (empty, or too long).
// `others` are the user's passwords. They lend their SCRAM salts, because a login offers only one.
Result<PasswordHash> hash_password(std::string_view password,
                                   std::span<const PasswordHash> others = {});
PasswordHash with_scram(PasswordHash hash, std::string_view password,
                        std::span<const PasswordHash> others);
// Only a credential for SCRAM-SHA-256, which takes a few milliseconds: for files of many devices.
Result<PasswordHash> hash_password_quickly(std::string_view password);
bool matches(const PasswordHash& hash, std::string_view password);

// Both in hexadecimal digits, for tokens.
std::string sha256_digits(std::string_view text);
std::string random_digits(size_t count);

// Who asks for a check.
struct Asker {
    std::string host;                         // hosts take turns
    std::shared_ptr<std::atomic<bool>> gone;  // nobody waits for the verdict; may be empty
};

// The users of a process.
// 1. A password that was right is remembered in memory, under a key that is drawn at the start, and
//    then costs microseconds.
// 2. Other passwords wait for their turn (login_turns.h). Two threads accept those that match a
//    quick hash, such as a SCRAM credential. A third thread computes scrypt for all others.
// 3. Calls of one host with the same user and password share a check, as those of a pool do.
// Thread-safe; ends after the loops of the shards that ask.
class Users {
public:
    using Table = std::map<std::string, PasswordHash>;
    using Lists = std::map<std::string, std::vector<PasswordHash>>;
    enum class Verdict : unsigned char { Right, Wrong, Busy };

    explicit Users(const Table& table);
    ~Users();
    Users(const Users&) = delete;
    Users& operator=(const Users&) = delete;

    // Who is remembered stays so, if their hash is the same.
    void replace(const Table& table);
    // Changes only these users, and removes those with an empty list. All nodes should pass the
    // same `decoy_secret`.
    void update(Lists lists, std::string decoy_secret = {});
    // From now on, a password that would have to wait gets the verdict Busy.
    void stop();
    bool empty() const;
    // Whether check() has found this password right, and the user still has it.
    bool remembers(const std::string& user, std::string_view password) const;
    // Calls `done` on `shard`: at once if it is remembered or hopeless, else later.
    void check(port::Shard& shard, Asker asker, std::string user, std::string password,
               std::move_only_function<void(Verdict)> done);
    // Returns the salt and the iterations for a login with SCRAM. A name without a credential gets
    // a decoy, which has the shape of a real salt and is the same each time in this `realm`.
    ScramKeys scram_salt(unsigned bits, const std::string& user, std::string_view realm) const;
    // Returns the server's signature of `dialogue` if the client's proof is right.
    std::optional<std::string> scram_signature(unsigned bits, const std::string& user,
                                               std::string_view dialogue,
                                               std::string_view proof) const;
    // What is compared when there is no such user. It has the parameters of the costliest scrypt
    // hash, or the defaults if there is none.
    PasswordHash nobody() const;

private:
    struct Impl;
    std::shared_ptr<Impl> impl_;
};

}  // namespace asterias::runtime
