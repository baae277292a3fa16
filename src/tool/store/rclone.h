// tool/store/rclone.h: one call of the program rclone. Threading: any thread; rclone ends with it.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "base/time.h"

namespace asterias::app {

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

}  // namespace asterias::app
