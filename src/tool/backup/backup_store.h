// tool/backup/backup_store.h: where the files of backups lie: in a directory, or behind rclone.
// Names are relative paths. Errors: Io or InvalidArgument, unless a function names others.
// A store reports a file as absent only if it knows that. If it cannot tell, that is an error.
// Threading: one thread at a time.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "base/time.h"
#include "tool/backup/limits.def"

namespace asterias::app {

class Store {
public:
    using Sizes = std::map<std::string, uint64_t>;
    using Names = std::vector<std::string>;
    virtual ~Store() = default;

    // All files below `folder`, which need not exist.
    virtual Result<Sizes> list(const std::string& folder) = 0;
    // Announces the next calls of get().
    virtual Result<> fetch(const Names&) { return {}; }
    // Errors: NotFound, Corrupt (it is too large).
    virtual Result<Bytes> get(const std::string& name) = 0;
    // The file is stored by the next flush(). An interruption may leave a part of it.
    virtual Result<> put(const std::string& name, const Bytes& content) = 0;
    virtual Result<> flush() { return {}; }
    // The file appears whole or not at all, and is stored when this returns. If it exists, it is
    // kept as it is. After an error it may have been stored nevertheless.
    virtual Result<> publish(const std::string& name, const Bytes& content) = 0;
    virtual Result<> remove(const Names& names) = 0;
};

// The end of the name of a file that is being written.
inline constexpr std::string_view kPartial = ".partial";
// Ends with kPartial, and is random, because two backups may write the same file at the same time.
std::string partial_suffix();

// `target` is a directory, or rclone:REMOTE:PATH. Nothing is created yet. `timeout` is for one call
// of rclone.
Result<std::unique_ptr<Store>> open_store(const std::string& target, Duration timeout);
// Without `durable` nothing is synced.
std::unique_ptr<Store> directory_store(const std::string& path, bool durable);
Result<std::unique_ptr<Store>> rclone_store(std::string remote, Duration timeout);

}  // namespace asterias::app
