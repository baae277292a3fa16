#include "app/server/users/guard.h"

#include <algorithm>
#include <atomic>

#include "app/server/users/keeper.h"
#include "proto/http/request.h"

namespace asterias::app {
namespace {

// Returns a secret that all nodes share and that rarely changes: the scrypt hash of the oldest
// user. A client never learns its salt, so the decoys do not help to guess that password.
std::string decoy_secret_of(const edge::Directory& known) {
    std::pair<uint64_t, std::string_view> oldest{UINT64_MAX, ""};
    for (const auto& [name, account] : known.accounts()) {
        const uint64_t age = account->is_stored() ? account->user.serial : UINT64_MAX - 1;
        for (const std::string& hash : account->user.passwords)
            if (age < oldest.first && hash.starts_with("scrypt$"))
                oldest = {age, users::first_part_of(hash)};
    }
    return std::string(oldest.second);
}

}  // namespace

Guard::Guard(const config::Settings& settings, std::function<size_t()> acl_log_max,
             Registry& registry, const Log& log)
    : acl_log_max_(std::move(acl_log_max)),
      stored_users_(registry.gauge("asterias_users_stored",
                                   "Users that the cluster stores, as this node knows them.")),
      lines_(settings.audit_file, log.named("audit")),
      audit_(registry, [this](std::string line) { return lines_.write(std::move(line)); }) {
    configure(settings);
}

void Guard::configure(const config::Settings& settings) {
    configured_.clear();
    for (const auto& [name, hash] : settings.users) {
        const bool reads = std::ranges::count(http::items_of(settings.read_only_users), name) > 0;
        configured_[name] = {.enabled = true,
                             .passwords = {runtime::describe(hash)},
                             .roles = {{reads ? "reader" : "admin"}}};
    }
    take(directory_ ? directory_->table() : users::Table());
}

// Both change under one lock, so a login is never looked up in an older directory.
void Guard::take(users::Table stored) {
    stored_users_.set(std::ssize(stored.users));
    auto next = std::make_shared<edge::Directory>(std::move(stored), configured_, directory_.get());
    runtime::Users::Lists lists;
    for (const auto& [name, account] : next->accounts())
        for (const std::string& text : account->user.passwords)
            if (const auto hash = runtime::parse_stored_hash(text); hash && account->user.enabled)
                lists[name].push_back(*hash);
    std::string decoy_secret = decoy_secret_of(*next);
    const std::lock_guard lock(directory_mutex_);
    directory_ = std::move(next);
    passwords_.replace_lists(std::move(lists), std::move(decoy_secret));
}

edge::DirectoryPtr Guard::directory() const {
    const std::lock_guard lock(directory_mutex_);
    return directory_;
}

Guard::GiveUp Guard::check(port::Shard& shard, std::string host, std::string user,
                           std::string password, Done done) {
    const auto gone = std::make_shared<std::atomic<bool>>(false);
    passwords_.check(shard, {std::move(host), gone}, std::move(user), std::move(password),
                     [done = std::move(done)](runtime::Users::Verdict verdict) mutable {
                         done(verdict == runtime::Users::Verdict::Right   ? Verdict::Right
                              : verdict == runtime::Users::Verdict::Wrong ? Verdict::Wrong
                                                                          : Verdict::Busy);
                     });
    return [gone] { gone->store(true, std::memory_order_relaxed); };
}

std::string Guard::digest(std::string_view token) const { return runtime::sha256_digits(token); }
std::string Guard::random_digits(size_t count) const { return runtime::random_digits(count); }

Guard::Salt Guard::scram_salt(unsigned bits, const std::string& user,
                              std::string_view cluster) const {
    runtime::ScramKeys keys = passwords_.scram_salt(bits, user, cluster);
    return {std::move(keys.salt), keys.iterations};
}

Result<std::string> Guard::scram_hash(unsigned bits, const Salt& salt,
                                      std::string_view salted_password) const {
    std::string hash = runtime::describe(
        runtime::with_salted_password({bits, salt.iterations, salt.bytes}, salted_password));
    if (salted_password.size() == bits / 8 && runtime::parse_stored_hash(hash)) return hash;
    return fail(Errc::InvalidArgument,
                "a credential needs 4096 to 16384 iterations, a salt of 1 to 128 bytes, and a "
                "salted password of the size of its hash function");
}

void Guard::with_audit(const std::function<void(edge::Audit&)>& use) {
    const std::lock_guard lock(audit_mutex_);
    use(audit_);
}

void Guard::change(port::Shard& shard, edge::Actor actor, users::Change change, Changed done) {
    keeper_->order(shard, {UserKeeper::Order::What::Change, std::move(actor), std::move(change)},
                   std::move(done));
}

void Guard::load_file(port::Shard& shard, edge::Actor actor, Changed done) {
    keeper_->order(shard, {UserKeeper::Order::What::Load, std::move(actor)}, std::move(done));
}

void Guard::save_file(port::Shard& shard, Changed done) {
    keeper_->order(shard, {UserKeeper::Order::What::Save}, std::move(done));
}

}  // namespace asterias::app
