// app/file/commands.h: asterias file. Threading: one thread.
#pragma once

#include <string>
#include <vector>

#include "client/console/json_output.h"
#include "client/files/files.h"

namespace asterias::app {

struct FileOptions {
    std::string op;  // put, get, ls, rm, mv, restore, notify, or bucket and its operation
    AccessOptions access;
    std::vector<std::string> paths;  // the positional arguments
    std::string type, queue, version_id, at, versioning;
    uint64_t part_bytes = 0;
    bool recursive = false, if_absent = false, replaces = false, uploads = false, off = false;
    bool versions = false, bypasses = false, dry_run = false, quiet = false, json = false;
};
// Returns kCheckFailed if a file or bucket is missing, or if the target already exists.
int run_file(const FileOptions& options);

// Returns the path of a stored file without its optional prefix files: or s3://.
std::string stored_path(std::string_view text);
// Returns the path with a trailing slash.
std::string as_folder(const std::string& path);
// Prints `result` with --json, and otherwise the sentence.
void report_change(const FileOptions& options, const json::Object& result,
                   const std::string& sentence);
Result<> put_files(FileClient& client, const FileOptions& options);
Result<> get_files(FileClient& client, const FileOptions& options);
Result<> set_versioning(FileClient& client, const FileOptions& options);
Result<> list_versions(FileClient& client, const FileOptions& options);
Result<> restore_files(FileClient& client, const FileOptions& options);
// Errors: Conflict, which names the versions that `file rm` would find locked.
Result<> expect_no_locks(FileClient& client, const FileOptions& options);
// Destroys the versions at one path that the options select, and returns their number.
Result<uint64_t> remove_versions(FileClient& client, const FileOptions& options,
                                 const std::string& path);
Result<> set_public(FileClient& client, const FileOptions& options);
Result<> show_policy(FileClient& client, const FileOptions& options);

}  // namespace asterias::app
