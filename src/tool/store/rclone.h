// tool/store/rclone.h: calls of the program rclone, their temporary directories, and the settings
// of its remotes.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/result.h"
#include "base/time.h"
#include "runtime/epoll/system.h"
#include "tool/store/stream_store.h"

namespace asterias::app {

// A private temporary directory for the files that rclone transfers. It is deleted with its owner,
// or by a later one if that process was killed. Threading: immutable.
class Scratch {
public:
    // Errors: Io.
    static Result<std::unique_ptr<Scratch>> make();
    Scratch(const Scratch&) = delete;
    ~Scratch();

    // It ends with a slash.
    const std::string& path() const { return path_; }
    // Deletes a file or a folder in this directory.
    void erase(const std::string& name) const;

private:
    explicit Scratch(const std::string& path);

    const std::string path_;
    const runtime::Fd lock_;
};

// One call of the program rclone. Threading: any thread; rclone ends with it.

// After an upload, rclone 1.60 asks for the new version of the file by its ID. R2 does not support
// that, and a versioned bucket requires another right. Our callers check each upload themselves.
inline constexpr const char* kNoHeadAfterUpload = "--s3-no-head";

struct RcloneCall {
    std::vector<std::string> words;  // the command and its options
    std::vector<std::string> paths;
    std::string output, errors;  // the files that receive what rclone prints
    Duration timeout;
};

// Errors: Io, with the messages of rclone. NotFound if it found no directory, which is also how it
// reports any 404 of a listing, of any page or subdirectory. The output may then be incomplete.
Result<> run_rclone(const RcloneCall& call);
// Leaves out the query of each URL, which may be a key, such as a signature of Azure.
std::string without_queries(std::string said);
// Appends the way out to a message of rclone, if one is known.
std::string with_advice(std::string said);

// The settings of a remote of rclone, and what they mean for backups.
// Threading: any thread. The functions with a timeout run rclone, and block.

// Returns no settings if the remote does not exist. Errors: Io.
Result<Ticket::Settings> settings_of_remote(const std::string& name, Duration timeout);

bool is_s3(const Ticket::Settings& remote);
// On B2, rclone only hides a deleted file, which is still charged for. So files are deleted with
// the option hard_delete, unless the remote sets that option itself.
bool needs_hard_delete(const Ticket::Settings& remote);
bool needs_hard_delete(const std::string& name, Duration timeout);
// Whether B2 has refused a hard delete, because the key may only hide files, or the file is locked.
bool may_only_hide(const Error& error);

// Returns a warning if the credentials are temporary, or else an empty text. It has no secret.
std::string warning_of_expiry(const Ticket::Settings& remote);
// Returns a warning if `target` is in an S3 bucket that reports versioning, or else an empty text.
std::string warning_of_versions(const std::string& target, Duration timeout);

}  // namespace asterias::app
