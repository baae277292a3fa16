// app/server/users/guard.h: the users of a process as its doors ask for them: those of the settings
// file and those of the cluster, their passwords (runtime/epoll/password.h), and the audit log.
// Threading: any shard, unless a method says otherwise.
#pragma once

#include <mutex>
#include <optional>
#include <string>

#include "app/config/settings.h"
#include "app/server/users/passes.h"
#include "base/log.h"
#include "edge/shared/guard.h"
#include "runtime/epoll/password.h"
#include "runtime/epoll/workers.h"

namespace asterias::app {

// Where the lines of the audit log go: to the log, or to audit-file. A thread writes the file, so
// that a slow disk holds up no shard. It opens the file for each batch of lines, so logrotate needs
// no signal. Threading: any thread.
class AuditLines {
public:
    // With an empty path, the lines go to `log`.
    AuditLines(std::string path, Log log);
    ~AuditLines();

    // Returns false, and drops the line, if too much is unwritten.
    bool write(std::string line);

private:
    void flush();

    const std::string path_;
    const Log log_;
    std::mutex mutex_;
    std::string unwritten_;
    bool is_failing_ = false;  // on the thread
    std::optional<runtime::Workers> thread_;
};

class UserKeeper;

class Guard final : public edge::Guard {
public:
    // `acl_log_max` returns the present value of acllog-max-len.
    Guard(const config::Settings& settings, std::function<size_t()> acl_log_max,
          const port::FileCipher& cipher, Registry& registry, const Log& log);

    // Takes [users], read-only-users, oidc-roles and the master keys.
    // On shard 0, and so is configured().
    void configure(const config::Settings& settings);
    const users::UserMap& configured() const { return configured_; }
    // On any thread. It takes time for each user that has changed.
    void take(users::Table stored);
    // Returns ASTERIAS_PASSWORD= with a new token of an administrator that only this process knows.
    // The cluster does not store that user, and does not count it as its last administrator.
    std::string admit_child(const char* name);
    void dismiss_child(const char* name) { set_child(name, std::nullopt); }
    // Answers the logins that wait, because the node is stopping.
    void stop_logins() { passwords_.stop(); }
    // Before the doors open. The keeper outlives them.
    void set_keeper(UserKeeper& keeper) { keeper_ = &keeper; }

    // directory() has the secrets of access keys in the clear, unless their master key is missing.
    // Seals those of `next` with the agreed master key. `before` is what take() got last.
    void seal_access_keys(users::StoredUsers& next, const users::StoredUsers& before) const;
    // Whether seal_access_keys() would change the stored users.
    bool needs_sealing() const;
    std::set<std::string> missing_master_keys() const;

    NodePasses* passes() override { return &passes_; }
    bool required() const override { return !directory()->admits_guests(); }
    bool knows(const std::string& user) const override {
        return directory()->find(user) != nullptr;
    }
    GiveUp check(port::Shard& shard, std::string host, std::string user, std::string password,
                 Done done) override;
    edge::DirectoryPtr directory() const override;
    bool remembers(const std::string& user, std::string_view password) const override {
        return passwords_.remembers(user, password);
    }
    std::string digest(std::string_view token) const override;
    std::string random_digits(size_t count) const override;
    Salt scram_salt(unsigned bits, const std::string& user,
                    std::string_view cluster) const override;
    std::optional<std::string> scram_signature(unsigned bits, const std::string& user,
                                               std::string_view dialogue,
                                               std::string_view proof) const override {
        return passwords_.scram_signature(bits, user, dialogue, proof);
    }
    Result<std::string> scram_hash(unsigned bits, const Salt& salt,
                                   std::string_view salted_password) const override;
    void with_audit(const std::function<void(edge::Audit&)>& use) override;
    size_t acl_log_entries_max() const override { return acl_log_max_(); }
    void change(port::Shard& shard, edge::Actor actor, users::Change change, Changed done) override;
    void load_file(port::Shard& shard, edge::Actor actor, Changed done) override;
    void save_file(port::Shard& shard, Changed done) override;

private:
    // These two require that take_mutex_ is held.
    void publish(users::Table stored);

    void set_child(const char* name, std::optional<users::User> user);
    users::StoredUsers unsealed(const users::StoredUsers& stored);

    // How many access keys there are, by their master key and by whether this node can read them.
    using KeyCounts = std::map<std::pair<std::string, bool>, int64_t>;
    const port::FileCipher& cipher_;
    NodePasses passes_;
    runtime::Users passwords_{{}};
    const std::function<size_t()> acl_log_max_;
    Gauge& stored_users_;
    std::mutex take_mutex_;  // held while configured_, oldest_ or directory_ changes
    users::UserMap configured_;
    edge::AccountPtr oldest_;             // the oldest user with an scrypt hash, or null
    users::StoredUsers sealed_, opened_;  // the last argument and result of unsealed()
    users::UserMap children_;
    UserKeeper* keeper_ = nullptr;
    mutable std::mutex directory_mutex_;
    edge::DirectoryPtr directory_;
    KeyCounts key_counts_;  // changes under both mutexes
    AuditLines lines_;
    std::mutex audit_mutex_;
    edge::Audit audit_;
};

}  // namespace asterias::app
