// tool/transfer/transfer_report.h: what an import or export has done so far, and what its user sees
// of it: progress, result and errors.
#pragma once

#include <chrono>
#include <optional>

#include "client/operate.h"
#include "tool/transfer/transfer_file.h"
#include "wire/json/writer.h"
#include "wire/reader.h"

namespace asterias::app {

// What an import or export has done so far: checkpoints to resume from, and the keys to list at the
// end. Both are appended to a file, so that the list takes no memory and outlasts an interruption.
//
//     record = {RDB string: kind, content}{crc64 of kind and content}
//
// Threading: one thread.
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

// What the user of an import or export sees: progress, result and errors. Threading: one thread.

// On standard error: a bar on a terminal, which is erased at the end, or else a line now and then.
class Progress {
public:
    // `total` is 0 if it is not known.
    Progress(const char* doing, uint64_t total);
    Progress(const Progress&) = delete;
    ~Progress();
    void show(uint64_t done, uint64_t keys);
    // For another total or text: draw() whenever is_due() says so.
    bool is_due();
    void draw(uint64_t done, uint64_t total, const std::string& text);
    // Labels the progress of this thread, which is one of `threads`. They share a terminal's line.
    static void take_turns(const std::string& label, size_t index, size_t threads);

private:
    const char* const doing_;
    const uint64_t total_;
    const bool terminal_;
    std::chrono::steady_clock::time_point next_;
};

// "1 key", "2 keys".
std::string keys_text(uint64_t count);

// Prints the problems and `sentence`, or with --json the problems and `fields`.
struct Summary {
    std::string sentence;
    json::Object fields;
};
Result<> print_result(const Caller& caller, Ledger& ledger, const Summary& summary);

// Prints the error, and returns its exit code.
int print_error(const Caller& caller, const Error& error);
// The error, with the advice to continue by --resume.
std::unexpected<Error> resumable(Error error);

}  // namespace asterias::app
