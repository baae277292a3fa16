// tool/store/backup_store.h: stores the files of backups in a directory or through rclone. Names
// are relative paths. Errors: Io or InvalidArgument, unless a function names others. A store
// reports a file as absent only if that is certain, and returns an error otherwise.
// Threading: one thread at a time for rclone_store(), and any thread for the other stores.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "base/time.h"
#include "tool/store/limits.def"

namespace asterias::app {

class Store {
public:
    using Sizes = std::map<std::string, uint64_t>;
    using Names = std::vector<std::string>;
    virtual ~Store() = default;

    // Lists all files below `folder`, which need not exist.
    virtual Result<Sizes> list(const std::string& folder) = 0;
    // Prefetches files for the next calls of get().
    virtual Result<> fetch(const Names&) { return {}; }
    // Errors: NotFound, Corrupt (the file is too large).
    virtual Result<Bytes> get(const std::string& name) = 0;
    // Reads the file, and compares it. Errors: as of get().
    virtual Result<bool> has_content(const std::string& name, const Bytes& content) {
        return TRY(get(name)) == content;
    }
    // The file is stored by the next flush(). An interruption may leave a partial file.
    virtual Result<> put(const std::string& name, const Bytes& content) = 0;
    virtual Result<> flush() { return {}; }
    // Stores the file atomically before returning. An existing file is left unchanged. The file may
    // have been stored even if an error is returned.
    virtual Result<> publish(const std::string& name, const Bytes& content) = 0;
    virtual Result<> remove(const Names& names) = 0;
    // Makes the running and all later calls fail soon, if the store can.
    virtual void cancel() {}
};

// The file that says how all other files are sealed.
inline constexpr const char* kStoreHeader = "asterias-backups";
inline constexpr const char* kNeedsPassphrase =
    "encrypted backups need a passphrase. Use --passphrase-file FILE, or set "
    "ASTERIAS_BACKUP_PASSPHRASE";

inline constexpr std::string_view kRclonePrefix = "rclone:";
// Whether the target is rclone:REMOTE:PATH.
bool is_remote(const std::string& target);
// Requires: is_remote(target).
std::string remote_name(const std::string& target);

// Whether the store has files of the scheduled backups, which need its header.
Result<bool> has_scheduled_backups(Store& store);

// The name suffix of a file that is being written.
inline constexpr std::string_view kPartial = ".partial";
// Returns a random suffix that ends with kPartial, since two backups may write one file at once.
std::string partial_suffix();

// `target` is a directory, or rclone:REMOTE:PATH. Nothing is created yet. `timeout` is for one call
// of rclone.
Result<std::unique_ptr<Store>> open_store(const std::string& target, Duration timeout);
// Files are synced only if `durable` is set.
std::unique_ptr<Store> directory_store(const std::string& path, bool durable);

struct ServedRemote {
    std::string path;                               // REMOTE:PATH
    std::vector<std::string> variables{};           // they configure rclone
    bool is_s3 = false, needs_hard_delete = false;  // see rclone.h
};
// Keeps one rclone running, and transfers each file at once. get() may report a file as absent by
// mistake, and an interrupted publish() may leave a partial file.
std::unique_ptr<Store> served_store(ServedRemote remote, Duration timeout);

}  // namespace asterias::app
