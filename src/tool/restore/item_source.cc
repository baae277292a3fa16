// The items of a backup that `asterias backup` has made.
#include "tool/restore/item_source.h"

#include "client/console/text.h"
#include "tool/backup/backup_directory.h"

namespace asterias::app {
namespace {

class SavedItems final : public ItemSource {
public:
    SavedItems(std::unique_ptr<BackupDirectory> directory, archive::Manifest manifest)
        : directory_(std::move(directory)), manifest_(std::move(manifest)) {}

    const archive::Manifest& manifest() const override { return manifest_; }
    std::string title() const override { return "backup " + manifest_.id; }
    std::string chosen_by() const override { return "backup with --id"; }
    uint64_t count(const archive::Keyspace& keyspace) const override { return keyspace.items(); }
    Result<> check_present(const archive::Keyspace& keyspace) override {
        return directory_->check_present(keyspace.chunks);
    }

    Result<> read(const archive::Keyspace& keyspace, const Take& take, const Skip& skip) override {
        for (std::span left = keyspace.chunks; !left.empty(); left = left.subspan(1)) {
            if (skip && skip(left.front().items)) continue;
            const Items items = TRY(directory_->read(left));
            TRY(take(items));
        }
        return {};
    }

    Result<Bytes> content_of(const archive::LateFile& file) override {
        TRY(directory_->check_present({&file.content, 1}));
        return directory_->read_bytes({&file.content, 1});
    }

private:
    const std::unique_ptr<BackupDirectory> directory_;
    const archive::Manifest manifest_;
};

// Without --id, picks the newest backup, but fails if that choice might surprise the operator.
Result<archive::Manifest> choose(BackupDirectory& directory, const RestoreOptions& options) {
    const std::string way = ". Choose a backup with --id (asterias backup list)";
    auto manifest = directory.manifest(TRY(directory.find(options.id)));
    if (!manifest) return fail(manifest.error().code, manifest.error().context + way);
    if (!options.id.empty()) return manifest;
    if (options.keyspace.empty() && !manifest->left_out.empty())
        return fail(Errc::Conflict, "the newest backup, " + manifest->id + ", lacks keyspace " +
                                        shown(manifest->left_out.front()) + way);
    TRY(directory.fetch_manifests());
    for (const std::string& id : directory.ids())
        if (const auto other = directory.manifest(id); other && other->cluster != manifest->cluster)
            return fail(
                Errc::Conflict,
                "there are backups of several clusters, and the newest is " + manifest->id + way);
    return manifest;
}

}  // namespace

Result<std::unique_ptr<ItemSource>> open_backup(std::unique_ptr<BackupDirectory> directory,
                                                const RestoreOptions& options) {
    archive::Manifest manifest = TRY(choose(*directory, options));
    return std::make_unique<SavedItems>(std::move(directory), std::move(manifest));
}

}  // namespace asterias::app
