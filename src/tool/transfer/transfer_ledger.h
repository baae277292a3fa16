// tool/transfer/transfer_ledger.h: what an import or export has done so far: checkpoints to resume
// from, and the keys to list at the end. Both are appended to a file, so that the list takes no
// memory and outlasts an interruption.
//
//     record = {RDB string: kind, content}{crc64 of kind and content}
//
// Threading: one thread.
#pragma once

#include <optional>

#include "tool/transfer/transfer_file.h"
#include "wire/reader.h"

namespace asterias::app {

struct Problem {
    std::optional<uint64_t> database;  // nothing if it is not about a key
    std::string key, reason;
};

class Ledger {
public:
    // `job` says what must be the same for a checkpoint to be used.
    Ledger(TransferFile file, std::string job) : file_(std::move(file)), job_(std::move(job)) {}

    // With `resume`, returns the last checkpoint, if there is one, and forgets what follows it.
    // Otherwise forgets everything. Errors: InvalidArgument if the checkpoint is of another job.
    Result<std::optional<wire::Reader>> begin(bool resume);
    Result<> checkpoint(const wire::Writer& state);
    Result<> add(const Problem& problem);
    uint64_t problems() const { return problems_; }
    Result<> for_each(const std::function<void(const Problem&)>& visit);
    void remove() { file_.remove(); }

private:
    void append(const wire::Writer& record);
    // Visits the records, each with the offset of its end, up to the first one that is not intact.
    Result<> read(const std::function<void(wire::Reader, uint64_t)>& visit);

    TransferFile file_;
    const std::string job_;
    uint64_t problems_ = 0;
};

}  // namespace asterias::app
