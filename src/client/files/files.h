// client/files/files.h: the files of a cluster, through the commands FILE.* of any Redis port.
// 1. A path is BUCKET/KEY.
// 2. If a node is lost or a leader changes, a call goes on at the next node, for up to 30 s.
// 3. Nothing is printed. The errors are those of client/link.h, and Io for a local file.
// Threading: one thread for each client. Clients may be made from the same doors.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "client/link.h"

namespace asterias::app {

// MD5, of which S3's clients expect the ETag of a file to be made.
// Threading: pure functions.

// The 16 bytes. Errors: Unsupported, if the system's OpenSSL forbids MD5.
Result<std::string> md5_of(std::string_view bytes);

struct FileInfo {
    std::string path;
    uint64_t size = 0;
    int64_t modified_ms = 0;
    std::string etag{};
    std::string version{};     // differs for each upload to this path
    bool is_folder = false;    // in a listing: it stands for all paths that begin with `path`
    std::string version_id{};  // if set, reads use this version of a bucket with versioning
};

struct UploadInfo {
    std::string path, id;
    int64_t began_ms = 0;
};

// Receives the bytes that are done. An error ends the transfer.
using FileProgress = std::function<Result<>(uint64_t done)>;

struct PutOptions {
    std::string type{};  // the media type
    bool if_absent = false;
    bool resumes = false;   // use the parts of an unfinished upload that equal the source
    size_t part_bytes = 0;  // or 0 for 8 MiB, and more if the source needs that
    FileProgress progress{};
};
struct PutResult {
    FileInfo file;
    uint64_t resumed_bytes = 0;  // were there already
};

class FileClient {
public:
    // Enter the doors once before, so that a password is asked for.
    explicit FileClient(const RedisDoors& doors) : link_(doors) {}

    // Returns false if the bucket exists already.
    Result<bool> create_bucket(const std::string& bucket);
    // Describes the latest version, unless `version_id` names one.
    Result<FileInfo> info(const std::string& path, const std::string& version_id = {});
    // Visits the files whose paths begin with `prefix`, in order. If it is not `recursive`, those
    // with a further slash are one folder.
    Result<> list(const std::string& prefix, bool recursive,
                  const std::function<Result<>(const FileInfo&)>& visit);
    // At most `length` bytes of this version, and none at its end. Conflict: it was replaced.
    Result<Bytes> read(const FileInfo& file, uint64_t offset, uint64_t length);
    // Writes the file from `offset` on to the descriptor.
    Result<> get(const FileInfo& file, uint64_t offset, int descriptor,
                 const FileProgress& progress = {});
    // Stores what the descriptor has up to its end. The file appears whole or not at all.
    Result<PutResult> put(const std::string& path, int descriptor, const PutOptions& options = {});
    Result<FileInfo> put_text(const std::string& path, const std::string& content);
    // Returns false if there was no such file.
    Result<bool> remove(const std::string& path);
    // Deletes the files whose paths begin with `prefix`, and returns their number.
    Result<uint64_t> remove_all(const std::string& prefix);
    // Renames a file, or all files of a folder if both end with a slash, in one step.
    // AlreadyExists: the target exists.
    Result<> rename(const std::string& from, const std::string& to, bool replaces = false);
    // The unfinished uploads whose paths begin with `prefix`.
    Result<std::vector<UploadInfo>> uploads(const std::string& prefix);

    // As link().ask(), and an error names the path that is the command's first argument.
    Result<resp::Value> ask(RespClient::Command command);
    RetryingLink& link() { return link_; }

private:
    RetryingLink link_;
};

}  // namespace asterias::app
