// tool/transfer/transfer_report.h: what the user of an import or export sees: progress, result and
// errors. Threading: one thread.
#pragma once

#include <chrono>

#include "client/operate.h"
#include "tool/transfer/transfer_ledger.h"
#include "wire/json/writer.h"

namespace asterias::app {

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
