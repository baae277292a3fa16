#include "runtime/epoll/password.h"

#include <algorithm>
#include <charconv>
#include <mutex>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <openssl/sha.h>
#include <span>
#include <tuple>
#include <vector>

#include "base/ascii.h"
#include "base/check.h"
#include "runtime/epoll/imported_hash.h"
#include "runtime/epoll/login_turns.h"
#include "runtime/epoll/workers.h"

namespace asterias::runtime {
namespace {

constexpr uint64_t kMemoryMax = 64 * 1024 * 1024;
constexpr uint32_t kScramIterationsMin = 4096, kScramIterationsMax = 16384;  // as in Kafka
constexpr size_t kScramSaltBytes = 16, kScramSaltBytesMax = 128;
constexpr size_t kQuickThreads = 2, kLoginNameBytesMax = 1024;
// The salts of Kafka's Java tools consist of these characters.
constexpr std::string_view kBase36 = "0123456789abcdefghijklmnopqrstuvwxyz";

void draw(std::span<uint8_t> to) {
    CHECK(RAND_bytes(to.data(), static_cast<int>(to.size())) == 1, "the system has randomness");
}

std::string hex(std::span<const uint8_t> bytes) {
    return to_hex({reinterpret_cast<const char*>(bytes.data()), bytes.size()});
}

bool parse_hex(std::string_view text, std::span<uint8_t> to) {
    const auto bytes = from_hex(text);
    if (!bytes || bytes->size() != to.size()) return false;
    std::ranges::copy(*bytes, to.begin());
    return true;
}

bool parse_number(std::string_view text, uint32_t low, uint32_t high, uint32_t& to) {
    const auto [end, ec] = std::from_chars(text.data(), text.data() + text.size(), to);
    return ec == std::errc() && end == text.data() + text.size() && to >= low && to <= high;
}

uint64_t memory_of(const PasswordHash& hash) {
    return 128ull * hash.r * ((uint64_t{1} << hash.log_n) + hash.p + 2);
}

std::array<uint8_t, 32> derive(const PasswordHash& hash, std::string_view password) {
    std::array<uint8_t, 32> key;
    if (hash.log_n == 0) {
        SHA256(reinterpret_cast<const uint8_t*>(password.data()), password.size(), key.data());
        return key;
    }
    // scrypt makes the password a key of HMAC, which fills a short key up with zero bytes. So "p"
    // and "p\0" would have one hash, unless the salt tells them apart.
    std::vector<uint8_t> salt(hash.salt.begin(), hash.salt.end());
    if (password.ends_with('\0') && password.size() <= SHA256_CBLOCK)
        salt.push_back(static_cast<uint8_t>(password.size()));
    const int done = EVP_PBE_scrypt(password.data(), password.size(), salt.data(), salt.size(),
                                    uint64_t{1} << hash.log_n, hash.r, hash.p, 2 * kMemoryMax,
                                    key.data(), key.size());
    CHECK(done == 1, "scrypt takes the parameters that were checked");
    return key;
}

bool equal(std::span<const uint8_t> a, std::span<const uint8_t> b) {
    return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

std::span<const uint8_t> octets_of(std::string_view text) {
    return {reinterpret_cast<const uint8_t*>(text.data()), text.size()};
}
uint8_t* octets_in(std::string& text) { return reinterpret_cast<uint8_t*>(text.data()); }

const EVP_MD* sha_with(unsigned bits) { return bits == 256 ? EVP_sha256() : EVP_sha512(); }

std::string sha_of(unsigned bits, std::string_view text) {
    std::string digest(bits / 8, '\0');
    const int done =
        EVP_Digest(text.data(), text.size(), octets_in(digest), nullptr, sha_with(bits), nullptr);
    CHECK(done == 1, "OpenSSL has SHA-2");
    return digest;
}

std::string hmac_of(unsigned bits, std::string_view key, std::string_view text) {
    std::string mac(bits / 8, '\0');
    const uint8_t* done = HMAC(sha_with(bits), key.data(), static_cast<int>(key.size()),
                               octets_of(text).data(), text.size(), octets_in(mac), nullptr);
    CHECK(done, "OpenSSL has HMAC");
    return mac;
}

std::string pbkdf2_of(const ScramKeys& terms, std::string_view password, size_t bytes) {
    std::string key(bytes, '\0');
    const int done = PKCS5_PBKDF2_HMAC(
        password.data(), static_cast<int>(password.size()), octets_of(terms.salt).data(),
        static_cast<int>(terms.salt.size()), static_cast<int>(terms.iterations),
        sha_with(terms.bits), static_cast<int>(bytes), octets_in(key));
    CHECK(done == 1, "PBKDF2 takes the parameters that were checked");
    return key;
}

// PBKDF2 with SHA-256 for one block (RFC 8018, section 5.2). It decides how fast a fleet logs in.
// OpenSSL 3 allocates in each iteration of its own PBKDF2, and so do the successors of these calls.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
std::string salted_with_sha256(const ScramKeys& terms, std::string_view password) {
    std::string pad =
        password.size() > SHA256_CBLOCK ? sha_of(256, password) : std::string(password);
    pad.resize(SHA256_CBLOCK);
    SHA256_CTX inner, outer;
    for (const auto& [context, mask] : {std::pair(&inner, 0x36), std::pair(&outer, 0x36 ^ 0x5c)}) {
        for (char& byte : pad)
            byte = static_cast<char>(byte ^ mask);
        SHA256_Init(context);
        SHA256_Update(context, pad.data(), pad.size());
    }
    OPENSSL_cleanse(pad.data(), pad.size());
    std::string link = hmac_of(256, password, terms.salt + std::string("\0\0\0\1", 4)), sum = link;
    for (uint32_t done = 1; done < terms.iterations; ++done) {
        for (SHA256_CTX context : {inner, outer}) {
            SHA256_Update(&context, link.data(), link.size());
            SHA256_Final(octets_in(link), &context);
        }
        std::ranges::transform(sum, link, sum.begin(), std::bit_xor<char>());
    }
    return sum;
}
#pragma GCC diagnostic pop

ScramKeys with_password(const ScramKeys& terms, std::string_view password) {
    return with_salted_password(terms, terms.bits == 256
                                           ? salted_with_sha256(terms, password)
                                           : pbkdf2_of(terms, password, terms.bits / 8));
}

// Returns the credentials for one mechanism, the latest one last.
std::vector<ScramKeys> scram_keys_in(std::span<const PasswordHash> hashes, unsigned bits) {
    std::vector<ScramKeys> found;
    for (const PasswordHash& hash : hashes)
        for (const ScramKeys& keys : hash.scram)
            if (keys.bits == bits) found.push_back(keys);
    return found;
}

std::vector<std::string_view> fields_of(std::string_view text, char separator) {
    std::vector<std::string_view> fields;
    for (size_t at = 0; at <= text.size();) {
        const size_t end = std::min(text.find(separator, at), text.size());
        fields.push_back(text.substr(at, end - at));
        at = end + 1;
    }
    return fields;
}

bool parse_scrypt(std::string_view text, PasswordHash& hash) {
    const std::vector<std::string_view> parts = fields_of(text, '$');
    // RFC 7914, section 2: N must be less than 2^(128 * r / 8).
    return parts.size() == 6 && parts[0] == "scrypt" &&
           parse_number(parts[1], 10, 20, hash.log_n) && parse_number(parts[2], 1, 32, hash.r) &&
           parse_number(parts[3], 1, 4, hash.p) && parse_hex(parts[4], hash.salt) &&
           parse_hex(parts[5], hash.key) && memory_of(hash) <= kMemoryMax &&
           hash.log_n < 16 * hash.r;
}

bool parse_scram(std::string_view text, ScramKeys& keys) {
    const std::vector<std::string_view> parts = fields_of(text, '$');
    if (parts.size() != 5 || (parts[0] != "scram-sha-256" && parts[0] != "scram-sha-512"))
        return false;
    keys.bits = parts[0] == "scram-sha-256" ? 256 : 512;
    keys.salt = from_hex(parts[2]).value_or("");
    keys.stored_key = from_hex(parts[3]).value_or("");
    keys.server_key = from_hex(parts[4]).value_or("");
    return parse_number(parts[1], kScramIterationsMin, kScramIterationsMax, keys.iterations) &&
           !keys.salt.empty() && keys.salt.size() <= kScramSaltBytesMax &&
           keys.stored_key.size() == keys.bits / 8 && keys.server_key.size() == keys.bits / 8;
}

Result<void> check_password_size(std::string_view password) {
    if (password.empty()) return fail(Errc::InvalidArgument, "a password is not empty");
    if (password.size() <= kPasswordBytesMax) return {};
    return fail(Errc::InvalidArgument,
                "a password has at most " + std::to_string(kPasswordBytesMax) + " bytes");
}

// Whether the password matches a part of the hash that takes a few milliseconds at most. Sets
// `has_iterated` if that part is a PBKDF2 of the usual length.
bool matches_quickly(const PasswordHash& hash, std::string_view password, bool& has_iterated) {
    if (!hash.imported.empty() && iterations_of_imported(hash.imported) <= kScramIterationsMax)
        return matches(hash, password);
    // PBKDF2 does not tell "p" from "p\0".
    if (!hash.scram.empty() && !password.ends_with('\0')) {
        has_iterated = true;
        const ScramKeys& keys = hash.scram.front();
        return equal(octets_of(with_password(keys, password).stored_key),
                     octets_of(keys.stored_key));
    }
    return hash.log_n == 0 && hash.imported.empty() && matches(hash, password);
}

template <typename Key>
void count_in(std::map<Key, size_t>& counts, const Key& key, bool adds) {
    if (adds)
        ++counts[key];
    else if (--counts.at(key) == 0)
        counts.erase(key);
}

std::unexpected<Error> no_hash() {
    return fail(Errc::InvalidArgument, "is no hash of a password; asterias user hash makes one");
}

}  // namespace

ScramKeys with_salted_password(ScramKeys keys, std::string_view salted_password) {
    keys.stored_key = sha_of(keys.bits, hmac_of(keys.bits, salted_password, "Client Key"));
    keys.server_key = hmac_of(keys.bits, salted_password, "Server Key");
    return keys;
}

Result<PasswordHash> parse_password_hash(std::string_view text) {
    PasswordHash hash = TRY(parse_stored_hash(text));
    if (hash.log_n == 0) return no_hash();
    return hash;
}

Result<PasswordHash> parse_stored_hash(std::string_view text) {
    const std::vector<std::string_view> parts = fields_of(text, ',');
    PasswordHash hash{.log_n = 0, .has_only_scram = text.starts_with("scram-")};
    if (iterations_of_imported(parts[0])) hash.imported = parts[0];
    if (hash.has_only_scram || !hash.imported.empty())
        hash.key = derive(hash, parts[0]);
    else if (!parse_hex(parts[0], hash.key) && !parse_scrypt(parts[0], hash))
        return no_hash();
    for (const std::string_view part : std::span(parts).subspan(hash.has_only_scram ? 0 : 1))
        if (!parse_scram(part, hash.scram.emplace_back())) return no_hash();
    return hash;
}

std::string sha256_digits(std::string_view text) { return hex(derive({.log_n = 0}, text)); }

std::string random_digits(size_t count) {
    std::vector<uint8_t> bytes((count + 1) / 2);
    draw(bytes);
    return hex(bytes).substr(0, count);
}

std::string describe(const ScramKeys& keys) {
    return "scram-sha-" + std::to_string(keys.bits) + "$" + std::to_string(keys.iterations) + "$" +
           to_hex(keys.salt) + "$" + to_hex(keys.stored_key) + "$" + to_hex(keys.server_key);
}

std::string describe(const PasswordHash& hash) {
    std::string text =
        hash.has_only_scram || !hash.imported.empty() ? hash.imported : hex(hash.key);
    if (hash.log_n > 0)
        text = "scrypt$" + std::to_string(hash.log_n) + "$" + std::to_string(hash.r) + "$" +
               std::to_string(hash.p) + "$" + hex(hash.salt) + "$" + text;
    for (const ScramKeys& keys : hash.scram)
        text += (text.empty() ? "" : ",") + describe(keys);
    return text;
}

Result<PasswordHash> hash_password(std::string_view password,
                                   std::span<const PasswordHash> others) {
    TRY(check_password_size(password));
    PasswordHash hash;
    draw(hash.salt);
    hash.key = derive(hash, password);
    return with_scram(std::move(hash), password, others);
}

Result<PasswordHash> hash_password_quickly(std::string_view password) {
    TRY(check_password_size(password));
    ScramKeys fresh{.salt = std::string(kScramSaltBytes, '\0')};
    draw({octets_in(fresh.salt), fresh.salt.size()});
    return parse_stored_hash(describe(with_password(fresh, password)));
}

PasswordHash with_scram(PasswordHash hash, std::string_view password,
                        std::span<const PasswordHash> others) {
    hash.scram.clear();
    for (const unsigned bits : {256u, 512u}) {
        ScramKeys fresh{.bits = bits, .salt = std::string(kScramSaltBytes, '\0')};
        draw({octets_in(fresh.salt), fresh.salt.size()});
        const std::vector<ScramKeys> known = scram_keys_in(others, bits);
        hash.scram.push_back(with_password(known.empty() ? fresh : known.back(), password));
    }
    return hash;
}

bool matches(const PasswordHash& hash, std::string_view password) {
    if (!hash.imported.empty()) return matches_imported(hash.imported, password);
    if (!hash.has_only_scram) return equal(derive(hash, password), hash.key);
    const ScramKeys& keys = hash.scram.front();
    return equal(octets_of(with_password(keys, password).stored_key), octets_of(keys.stored_key));
}

// Shared with the jobs, which may outlive who asked.
struct Users::Impl {
    using Mac = std::array<uint8_t, 32>;
    using Key = decltype(PasswordHash::key);
    struct Question {
        std::string host, user;
        Key newest_key;  // of the user's hashes when it was asked
        Mac password;
        auto operator<=>(const Question&) const = default;
    };
    struct Caller {
        port::Shard* shard;
        Asker asker;
        std::move_only_function<void(Verdict)> done;

        bool waits() const { return !asker.gone || !asker.gone->load(std::memory_order_relaxed); }
    };
    struct Waiting {
        std::string password;
        std::vector<Caller> callers{};
        // It differs from a remembered password. Its caller knows that, so it is checked even if
        // the caller is gone.
        bool is_miss = false;
    };
    using Checks = std::map<Question, Waiting>;
    using Check = Checks::iterator;
    // The iterations, the size of the salt, and whether the salt is text.
    using SaltShape = std::tuple<uint32_t, size_t, bool>;

    mutable std::mutex mutex;                          // guards the members up to `secret`
    Lists table;                                       // no list is empty
    std::map<std::pair<std::string, Key>, Mac> right;  // by the user and the key of its hash
    Checks checks;
    LoginTurns<Check> turns;
    size_t quick_checks = 0;  // that were given to the threads
    bool stops = false;
    // These two count the hashes of `table`: by the bits of their SCRAM credentials, and by the
    // cost, log_n, r and p of scrypt.
    std::map<unsigned, std::map<SaltShape, size_t>> salt_shapes;
    std::map<std::tuple<uint64_t, uint32_t, uint32_t, uint32_t>, size_t> costs;
    PasswordHash nobody;
    std::string decoy_secret;
    Mac secret{};
    Workers slow_thread{"ast-password", 1};
    Workers quick_threads{"ast-login", kQuickThreads};

    // Under mutex.
    void count(const std::vector<PasswordHash>& hashes, bool adds) {
        for (const PasswordHash& hash : hashes) {
            if (hash.log_n > 0)
                count_in(costs,
                         {(uint64_t{hash.r} * hash.p) << hash.log_n, hash.log_n, hash.r, hash.p},
                         adds);
            for (const ScramKeys& keys : hash.scram)
                count_in(salt_shapes[keys.bits],
                         {keys.iterations, keys.salt.size(),
                          keys.salt.find_first_not_of(kBase36) == keys.salt.npos},
                         adds);
        }
    }

    // Under mutex.
    void answer(Check check, Verdict verdict, bool was_slow) {
        auto& [question, waiting] = *check;
        if (waiting.is_miss) turns.forget_miss(question.host, question.user);
        turns.finish(question.host, was_slow);
        for (Caller& caller : waiting.callers)
            caller.shard->submit(
                caller.shard->id(),
                [verdict, done = std::move(caller.done)]() mutable { done(verdict); });
        OPENSSL_cleanse(waiting.password.data(), waiting.password.size());
        checks.erase(check);
    }

    // Under mutex.
    void give_turns() {
        while (quick_checks < kQuickThreads) {
            const std::optional<Check> check = turns.next();
            if (!check) return;
            const Waiting& waiting = (*check)->second;
            if (stops ||
                (!waiting.is_miss && std::ranges::none_of(waiting.callers, &Caller::waits))) {
                answer(*check, Verdict::Busy, false);
                continue;
            }
            ++quick_checks;
            quick_threads.push([this, own = *check] { check_quickly(own); });
        }
    }

    // Under mutex.
    std::vector<PasswordHash> hashes_of(const std::string& user) const {
        const auto found = table.find(user);
        return found == table.end() ? std::vector<PasswordHash>() : found->second;
    }

    // Returns whether the password is right. Releases the lock while it computes.
    bool compare(std::unique_lock<std::mutex>& lock, Check check,
                 const std::vector<PasswordHash>& hashes, const auto& is_match) {
        const Question& question = check->first;
        if (remembers(question.user, question.password)) return true;
        lock.unlock();
        const auto matched = std::ranges::find_if(hashes, is_match);
        lock.lock();
        // A table that came meanwhile may not know this password any more.
        if (matched == hashes.end() || !has(question.user, matched->key)) return false;
        right[{question.user, matched->key}] = question.password;
        return true;
    }

    // On a quick thread.
    void check_quickly(Check check) {
        const std::string_view password = check->second.password;
        std::unique_lock lock(mutex);
        bool has_iterated = false;
        const bool is_right =
            compare(lock, check, hashes_of(check->first.user), [&](const PasswordHash& hash) {
                return matches_quickly(hash, password, has_iterated);
            });
        if (!is_right && !has_iterated) {
            // Otherwise, the time of a wrong password would show which users exist.
            lock.unlock();
            with_password({.salt = "decoy"}, password);
            lock.lock();
        }
        if (is_right || stops) {
            answer(check, is_right ? Verdict::Right : Verdict::Busy, false);
        } else {
            turns.begin_slow(check->first.host);
            slow_thread.push([this, check] { check_slowly(check); });
        }
        --quick_checks;
        give_turns();
    }

    // On the slow thread. A wrong password costs one scrypt at least.
    void check_slowly(Check check) {
        const std::string_view password = check->second.password;
        std::unique_lock lock(mutex);
        std::vector<PasswordHash> hashes = hashes_of(check->first.user);
        if (std::ranges::all_of(hashes, [](const PasswordHash& hash) { return hash.log_n == 0; }))
            hashes.push_back(nobody);
        const auto is_match = [password](const PasswordHash& hash) {
            return matches(hash, password);
        };
        answer(check,
               stops                                    ? Verdict::Busy
               : compare(lock, check, hashes, is_match) ? Verdict::Right
                                                        : Verdict::Wrong,
               true);
        give_turns();
    }

    // Under mutex.
    bool has(const std::string& user, const Key& key) const {
        const auto it = table.find(user);
        return it != table.end() && std::ranges::count(it->second, key, &PasswordHash::key) > 0;
    }

    // Under mutex.
    bool remembers(const std::string& user, const Mac& given) const {
        const auto it = table.find(user);
        return it != table.end() && std::ranges::any_of(it->second, [&](const PasswordHash& hash) {
                   const auto known = right.find({user, hash.key});
                   return known != right.end() && equal(known->second, given);
               });
    }

    // Under mutex.
    std::vector<ScramKeys> scram_keys_of(const std::string& user, unsigned bits) const {
        const auto it = table.find(user);
        return it == table.end() ? std::vector<ScramKeys>() : scram_keys_in(it->second, bits);
    }

    Mac mac(std::string_view password) const {
        Mac out{};
        unsigned size = 0;
        HMAC(EVP_sha256(), secret.data(), static_cast<int>(secret.size()),
             reinterpret_cast<const uint8_t*>(password.data()), password.size(), out.data(), &size);
        return out;
    }
};

Users::Users(const Table& table) : impl_(std::make_shared<Impl>()) {
    draw(impl_->secret);
    replace(table);
}

Users::~Users() {
    {
        const std::lock_guard lock(impl_->mutex);
        impl_->stops = true;  // so that no job pushes another one
    }
    impl_->quick_threads.join();
    impl_->slow_thread.join();
}

void Users::stop() {
    const std::lock_guard lock(impl_->mutex);
    impl_->stops = true;
    impl_->give_turns();
}

PasswordHash Users::nobody() const {
    const std::lock_guard lock(impl_->mutex);
    return impl_->nobody;
}

void Users::replace(const Table& table) {
    Lists lists;
    {
        const std::lock_guard lock(impl_->mutex);
        for (const auto& [user, hashes] : impl_->table)
            lists.try_emplace(user);
    }
    for (const auto& [user, hash] : table)
        lists[user] = {hash};
    update(std::move(lists));
}

void Users::update(Lists lists, std::string decoy_secret) {
    const std::lock_guard lock(impl_->mutex);
    for (auto& [user, hashes] : lists) {
        impl_->count(hashes, true);
        const std::vector<PasswordHash> before =
            std::exchange(impl_->table[user], std::move(hashes));
        impl_->count(before, false);
        for (const PasswordHash& hash : before)
            if (!impl_->has(user, hash.key)) impl_->right.erase({user, hash.key});
        if (impl_->table[user].empty()) impl_->table.erase(user);
    }
    impl_->decoy_secret = std::move(decoy_secret);
    PasswordHash& nobody = impl_->nobody = {};
    if (!impl_->costs.empty())
        std::tie(std::ignore, nobody.log_n, nobody.r, nobody.p) = impl_->costs.rbegin()->first;
    draw(nobody.salt);
    draw(nobody.key);
}

bool Users::empty() const {
    const std::lock_guard lock(impl_->mutex);
    return impl_->table.empty();
}

bool Users::remembers(const std::string& user, std::string_view password) const {
    const Impl::Mac mac = impl_->mac(password);
    const std::lock_guard lock(impl_->mutex);
    return impl_->remembers(user, mac);
}

// The decoy is computed for a real user too, so that both take the same time.
ScramKeys Users::scram_salt(unsigned bits, const std::string& user, std::string_view realm) const {
    const std::lock_guard lock(impl_->mutex);
    const std::string noise = pbkdf2_of({bits, 1, user}, impl_->decoy_secret + std::string(realm),
                                        kScramSaltBytesMax + 1);
    const std::vector<ScramKeys> known = impl_->scram_keys_of(user, bits);
    if (!known.empty()) return {bits, known.back().iterations, known.back().salt};
    const auto& shapes = impl_->salt_shapes[bits];
    if (shapes.empty()) return {.bits = bits, .salt = noise.substr(0, kScramSaltBytes)};
    const auto [iterations, size, is_text] =
        std::next(shapes.begin(), static_cast<uint8_t>(noise.back()) % std::ssize(shapes))->first;
    std::string salt = noise.substr(0, size);
    for (char& c : salt)
        if (is_text) c = kBase36[static_cast<uint8_t>(c) % kBase36.size()];
    return {bits, iterations, std::move(salt)};
}

std::optional<std::string> Users::scram_signature(unsigned bits, const std::string& user,
                                                  std::string_view dialogue,
                                                  std::string_view proof) const {
    if (proof.size() != bits / 8) return std::nullopt;
    std::unique_lock lock(impl_->mutex);
    std::vector<ScramKeys> known = impl_->scram_keys_of(user, bits);
    lock.unlock();
    // No proof fits this key. It is tried so that an unknown user takes as long as a known one.
    if (known.empty()) known.push_back({.stored_key = std::string(proof.size(), '\0')});
    for (const ScramKeys& keys : known) {
        std::string client_key = hmac_of(bits, keys.stored_key, dialogue);
        std::ranges::transform(client_key, proof, client_key.begin(), std::bit_xor<char>());
        if (equal(octets_of(sha_of(bits, client_key)), octets_of(keys.stored_key)))
            return hmac_of(bits, keys.server_key, dialogue);
    }
    return std::nullopt;
}

void Users::check(port::Shard& shard, Asker asker, std::string user, std::string password,
                  std::move_only_function<void(Verdict)> done) {
    if (password.size() > kPasswordBytesMax || password.empty() || user.size() > kLoginNameBytesMax)
        return done(Verdict::Wrong);
    const Impl::Mac mac = impl_->mac(password);
    std::unique_lock lock(impl_->mutex);
    const auto at_once = [&](Verdict verdict) {
        lock.unlock();
        done(verdict);
    };
    const auto known = impl_->table.find(user);
    const Impl::Question question{
        asker.host, std::move(user),
        known == impl_->table.end() ? Impl::Key() : known->second.back().key, mac};
    auto same = impl_->checks.find(question);
    if (same == impl_->checks.end() ? !impl_->turns.has_room(question.host)
                                    : same->second.callers.size() >= kPasswordSharersMax)
        return at_once(Verdict::Busy);
    const auto remembered = impl_->right.lower_bound({question.user, {}});
    const bool compares = remembered != impl_->right.end() &&
                          remembered->first.first == question.user &&
                          impl_->turns.may_compare(question.host, question.user);
    if (compares && impl_->remembers(question.user, mac)) return at_once(Verdict::Right);
    if (same == impl_->checks.end()) {
        same = impl_->checks.emplace(question, Impl::Waiting{std::move(password)}).first;
        impl_->turns.add(question.host, same);
    }
    same->second.callers.push_back({&shard, std::move(asker), std::move(done)});
    if (compares) {
        same->second.is_miss = true;
        impl_->turns.note_miss(question.host, question.user);
    }
    impl_->give_turns();
}

}  // namespace asterias::runtime
