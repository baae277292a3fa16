// asterias backup: freezes all keyspaces, and then reads one after the other.
#include <condition_variable>
#include <cstdio>
#include <mutex>
#include <thread>

#include <fmt/format.h>

#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "tool/archive/chunker.h"
#include "tool/backup/backup_cluster.h"
#include "tool/backup/backup_directory.h"
#include "tool/transfer/transfer_report.h"

namespace asterias::app {
namespace {

constexpr int kAttemptsMax = 10;  // backup-attempts-max
constexpr Duration kBetweenRenewals = seconds(3);
// A leader that is slow to read gets so many times as long for its clients.
constexpr int kRestFactor = 2;

// Renews the leases of views from a thread of its own, however long a disk or an upload takes.
class Leases {
public:
    explicit Leases(Link link) : link_(std::move(link)) {}

    void keep(const FrozenView& view) {
        const std::scoped_lock lock(mutex_);
        renewals_[view.keyspace.id] = view.command(kv::ViewStep::Keep);
    }
    void drop(const LiveKeyspace& keyspace) {
        const std::scoped_lock lock(mutex_);
        renewals_.erase(keyspace.id);
    }

private:
    void renew(const std::stop_token& stop) {
        std::condition_variable_any timer;
        std::unique_lock lock(mutex_);
        while (
            !timer.wait_for(lock, stop, kBetweenRenewals, [&] { return stop.stop_requested(); })) {
            std::vector<Link::Command> commands;
            commands.reserve(renewals_.size());
            for (const auto& [keyspace, command] : renewals_)
                commands.push_back(command);
            lock.unlock();
            std::ignore = link_.ask_all(std::move(commands));  // the reader notices a lost view
            lock.lock();
        }
    }

    Link link_;
    std::mutex mutex_;
    std::map<std::string, Link::Command> renewals_;
    std::jthread thread_{[this](const std::stop_token& stop) { renew(stop); }};
};

class Backup {
public:
    Backup(const BackupOptions& options, const Caller& caller, BackupCluster& cluster,
           BackupDirectory& directory)
        : options_(options), caller_(caller), cluster_(cluster), directory_(directory) {}

    Result<archive::Manifest> run() {
        manifest_ = {"", cluster_.id(), version(), static_cast<uint64_t>(cluster_.link().now_ms())};
        manifest_.id = backup_id(manifest_.began_ms);
        manifest_.settings = TRY(cluster_.settings());
        TRY(freeze_all());
        for (size_t i = 0; i < views_.size(); ++i) {
            const auto saved = save(i);
            if (!saved) TRY(leave_out(views_[i].keyspace, saved.error()));
        }
        TRY(directory_.check_complete(manifest_));
        progress_.reset();
        return std::move(manifest_);
    }

private:
    Result<> leave_out(const LiveKeyspace& keyspace, const Error& why) {
        const std::string& name = keyspace.settings.name;
        // The others are needed most when one keyspace has lost its majority.
        const bool own =
            why.code == Errc::NotFound || why.code == Errc::AlreadyExists || is_cluster_down(why);
        if (!own || name == "default")
            return fail(why.code, "keyspace " + name + ": " + why.context);
        caller_.tell("keyspace " + name + " is left out: " + why.context);
        leases_.drop(keyspace);
        manifest_.left_out.push_back(name);
        return {};
    }

    // Errors: AlreadyExists if the keyspace is half restored.
    Result<FrozenView> freeze(const LiveKeyspace& keyspace) {
        FrozenView view = TRY(cluster_.freeze(keyspace));
        leases_.keep(view);
        if (view.restoring.empty()) return view;
        TRY(cluster_.close(view));
        return fail(Errc::AlreadyExists, "the restore of " + view.restoring + " is not finished");
    }

    // Keys move only between `default` and a keyspace that is created. So each key is in exactly
    // one view if `default` is frozen while no keyspace is on its way. Returns the keyspaces.
    Result<std::vector<LiveKeyspace>> freeze_default() {
        std::string told;
        for (const Patience patience(options_);;) {
            auto all = TRY(cluster_.keyspaces());
            const auto busy = std::ranges::find(all, false, &LiveKeyspace::settled);
            std::string why = "the keyspaces are changing";
            if (busy == all.end()) {
                FrozenView view = TRY(freeze(all.front()));
                if (TRY(cluster_.keyspaces()).front().generation == all.front().generation) {
                    views_ = {std::move(view)};
                    return all;
                }
                TRY(cluster_.close(view));
            } else {
                why = "keyspace " + busy->settings.name + " is being created or dropped";
                if (std::exchange(told, why) != why) caller_.tell("waiting, because " + why);
            }
            if (!patience.pause())
                return fail(
                    Errc::Timeout,
                    why + " (asterias keyspace list). Try again later, or with a longer --timeout");
        }
    }

    Result<> freeze_all() {
        for (const FrozenView& view : views_) {
            leases_.drop(view.keyspace);
            std::ignore = cluster_.close(view);  // or its lease ends
        }
        manifest_.left_out.clear();
        const auto all = TRY(freeze_default());
        for (const LiveKeyspace& keyspace : std::span(all).subspan(1)) {
            if (auto view = freeze(keyspace))
                views_.push_back(std::move(*view));
            else
                TRY(leave_out(keyspace, view.error()));
        }
        uint64_t keys = 0;
        for (const FrozenView& view : views_)
            keys += view.keys;
        progress_.emplace("backing up", keys);
        return {};
    }

    Result<> save(size_t i) {
        for (int attempt = 1;; ++attempt) {
            auto saved = read(views_[i]);
            if (saved || saved.error().code != Errc::Cancelled) return saved;
            if (attempt == kAttemptsMax)
                return fail(Errc::Limit,
                            "its leader keeps changing (backup-attempts-max); see asterias why");
            caller_.tell("keyspace " + views_[i].keyspace.settings.name +
                         " is read again, because its leader has changed or was out of reach");
            if (i == 0)
                TRY(freeze_all());
            else
                views_[i] = TRY(freeze(views_[i].keyspace));
        }
    }

    Result<> read(const FrozenView& view) {
        archive::Keyspace saved = view.keyspace.settings;
        saved.index = view.index;
        archive::Chunker chunker;
        const auto cut = [&]() -> Result<> {
            if (const uint64_t items = chunker.items())
                saved.chunks.push_back(TRY(directory_.add(chunker.take(), items)));
            return {};
        };
        const uint64_t before = manifest_.keys();
        std::string cursor;
        do {
            const auto slice = TRY(cluster_.read(view, cursor));
            for (const kv::Item& item : slice.items) {
                if (item.space == kv::Space::Data) {
                    ++saved.keys;
                    saved.databases = item.database() + 1u;
                }
                if (chunker.add(item)) TRY(cut());
            }
            saved.bytes += slice.bytes;
            progress_->show(before + saved.keys, before + saved.keys);
            pace_.rest(slice.bytes, slice.took * kRestFactor);
            cursor = slice.next;
        } while (!cursor.empty());
        TRY(cut());
        manifest_.keyspaces.push_back(std::move(saved));
        leases_.drop(view.keyspace);
        std::ignore = cluster_.close(view);
        return {};
    }

    const BackupOptions& options_;
    const Caller& caller_;
    BackupCluster& cluster_;
    BackupDirectory& directory_;
    Leases leases_{cluster_.link().impatient_twin()};
    Pace pace_{options_.rate};
    std::vector<FrozenView> views_;  // the first one is of `default`
    std::optional<Progress> progress_;
    archive::Manifest manifest_;
};

}  // namespace

Result<int> take_backup(const BackupOptions& options, const Caller& caller) {
    // A wrong name is reported without a cluster, too.
    TRY(open_store(options.target, seconds(options.store_timeout_s)));
    auto link = Link::open(options.link, caller);
    if (!link) return link.error();
    BackupCluster cluster(std::move(*link), options);
    const auto directory = TRY(BackupDirectory::open(options, caller, BackupDirectory::Use::Add));
    Backup backup(options, caller, cluster, *directory);
    const auto made = backup.run();
    if (!made) return fail(made.error().code, made.error().context + "\nNo backup was made.");
    TRY(directory->commit(*made));
    if (caller.json)
        print_json(json::Object()
                       .add("id", made->id)
                       .add("keyspaces", made->keyspaces.size())
                       .add("keys", made->keys())
                       .add("bytes", made->bytes())
                       .add("written_bytes", directory->written_bytes())
                       .add("encrypted", directory->is_encrypted())
                       .add("left_out", json::Array::of(made->left_out)));
    else
        std::puts(fmt::format("Backup {} has {} of {} ({}). Wrote {}{}.", made->id,
                              keys_text(made->keys()),
                              count_text(made->keyspaces.size(), "keyspace"),
                              size_text(made->bytes()), size_text(directory->written_bytes()),
                              directory->is_encrypted() ? ", encrypted" : "")
                      .c_str());
    return made->left_out.empty() ? kDone : kCheckFailed;
}

}  // namespace asterias::app
