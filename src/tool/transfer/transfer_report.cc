#include "tool/transfer/transfer_report.h"

#include <cstdio>
#include <unistd.h>

#include "client/console/json_output.h"
#include "client/console/terminal.h"
#include "client/console/text.h"
#include "client/console/version.h"

namespace asterias::app {
namespace {
constexpr Duration kBetweenBars = milliseconds(100), kBetweenLines = seconds(5);
constexpr size_t kBarColumns = 30;
constexpr const char* kEraseLine = "\r\033[K";
constexpr Duration kTurnOnTerminal = seconds(2);

thread_local std::string thread_label;
thread_local size_t thread_index = 0, thread_count = 1;
}  // namespace

void Progress::take_turns(const std::string& label, size_t index, size_t threads) {
    thread_label = label + ", ";
    thread_index = index;
    thread_count = threads;
}

Progress::Progress(const char* doing, uint64_t total)
    : doing_(doing), total_(total), terminal_(::isatty(STDERR_FILENO)) {
    if (!terminal_) next_ = std::chrono::steady_clock::now() + kBetweenLines;
}

Progress::~Progress() {
    if (terminal_) write_controls(stderr, kEraseLine);
}

void Progress::show(uint64_t done, uint64_t keys) {
    if (is_due()) draw(done, total_, keys_text(keys));
}

bool Progress::is_due() {
    const auto now = std::chrono::steady_clock::now();
    if (now < next_) return false;
    next_ = now + (terminal_ ? kBetweenBars : kBetweenLines);
    return !terminal_ || now.time_since_epoch() / kTurnOnTerminal % thread_count == thread_index;
}

void Progress::draw(uint64_t done, uint64_t total, const std::string& text) {
    std::string line = thread_label + doing_ + ": ";
    if (total > 0) {
        const uint64_t percent = std::min(done, total) * 100 / total;
        const size_t filled = percent * kBarColumns / 100;
        line += "[" + std::string(filled, '#') + std::string(kBarColumns - filled, '.') + "] " +
                std::to_string(percent) + " %, ";
    }
    line += text;
    // End with a carriage return, so that a message that interrupts the bar starts at the left.
    write_controls(stderr, terminal_ ? kEraseLine + line + "\r" : line + "\n");
}

std::string keys_text(uint64_t count) { return count_text(count, "key"); }

Result<> print_result(const Caller& caller, Ledger& ledger, const Summary& summary) {
    if (!caller.json) {
        auto listed = ledger.for_each([](const Problem& problem) {
            std::string where;
            if (problem.database)
                where = "db" + std::to_string(*problem.database) + "\t" + shown(problem.key) + "\t";
            std::puts((where + shown(problem.reason)).c_str());
        });
        std::puts(summary.sentence.c_str());
        return listed;
    }
    json::Listing listing;
    std::fputs(json::Listing::begin(summary.fields, "problems").c_str(), stdout);
    auto listed = ledger.for_each([&](const Problem& problem) {
        json::Object item;
        if (problem.database)
            item.add("database", *problem.database).merge(bytes_field("key", problem.key));
        std::fputs(listing.item(item.add("reason", problem.reason)).c_str(), stdout);
    });
    std::fputs(json::Listing::end().c_str(), stdout);
    return listed;
}

int print_error(const Caller& caller, const Error& error) {
    switch (error.code) {
        case Errc::InvalidArgument:
            return caller.fail(kUsage, error.context);
        case Errc::Unavailable:
            return caller.fail(kUnreachable, error.context);
        case Errc::Conflict:
            return caller.fail(kRefused, error.context);
        default:
            return caller.fail(kFailed, error.context);
    }
}

std::unexpected<Error> resumable(Error error) {
    error.context += "\nAfter you have fixed the cause, repeat the command with --resume.";
    return std::unexpected(std::move(error));
}

}  // namespace asterias::app
