// tool/fetch/fetch.h: restores one file, folder, bucket, queue or topic into a running cluster.
// Errors: NotFound (the backup lacks it), Conflict (the cluster has something under that name), and
// those of RecordSource and Link. Threading: one thread.
#pragma once

#include "tool/fetch/records.h"
#include "tool/transfer/transfer_link.h"

namespace asterias::app {

// Requires: options.names_one_thing(). Returns kCheckFailed if the backup lacks the thing, or if
// files were left out.
Result<int> restore_one_thing(const RestoreOptions& options, const Caller& caller);

namespace fetch {

struct Job {
    RecordSource& source;
    Link& link;
    std::string name, as;     // in the backup, and in the cluster
    bool is_dry_run = false;  // ends before the first write
};

struct FetchOutcome {
    uint64_t count = 0, bytes = 0;        // of the files, messages or records that the cluster has
    std::vector<std::string> left_out{};  // paths of files
    std::vector<std::string> notes{};
};

// `name` and `as` are the paths of a file, or of folders if `name` ends with a slash.
Result<FetchOutcome> fetch_files(const Job& job);
Result<FetchOutcome> fetch_queue(const Job& job);
Result<FetchOutcome> fetch_topic(const Job& job);

// The error for a name that the source lacks. `kind` is a word such as "queue".
std::unexpected<Error> not_saved(const Job& job, std::string_view kind);

}  // namespace fetch
}  // namespace asterias::app
