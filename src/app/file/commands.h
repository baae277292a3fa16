// app/file/commands.h: asterias file. Threading: one thread.
#pragma once

#include <string>
#include <vector>

#include "client/files/files.h"

namespace asterias::app {

struct FileOptions {
    std::string op;  // put | get | ls | rm | mv | notify | bucket create | bucket drop
    AccessOptions access;
    std::vector<std::string> paths;  // the positional arguments
    std::string type, queue;
    uint64_t part_bytes = 0;
    bool recursive = false, if_absent = false, replaces = false, uploads = false, off = false;
    bool quiet = false, json = false;
};
// Returns kCheckFailed if a file or bucket is missing, or if the target already exists.
int run_file(const FileOptions& options);

// Returns the path of a stored file without its optional prefix files: or s3://.
std::string stored_path(std::string_view text);
// Returns the path with a trailing slash.
std::string as_folder(const std::string& path);
Result<> put_files(FileClient& client, const FileOptions& options);
Result<> get_files(FileClient& client, const FileOptions& options);

}  // namespace asterias::app
