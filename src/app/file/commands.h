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
// kCheckFailed: a file or bucket is missing, or a target exists.
int run_file(const FileOptions& options);

// A path of the cluster, without the prefix files: or s3:// that it may have.
std::string stored_path(std::string_view text);
// The path with a slash at its end.
std::string as_folder(const std::string& path);
// These two are in transfer.cc.
Result<> put_files(FileClient& client, const FileOptions& options);
Result<> get_files(FileClient& client, const FileOptions& options);

}  // namespace asterias::app
