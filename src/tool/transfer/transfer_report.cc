#include "tool/transfer/transfer_report.h"

#include <cstdio>
#include <unistd.h>

#include "client/console/json_output.h"
#include "client/console/terminal.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "wire/rdb/output.h"

namespace asterias::app {
namespace {

constexpr uint8_t kCheckpoint = 1, kProblem = 2;

constexpr Duration kBetweenBars = milliseconds(100), kBetweenLines = seconds(5);
constexpr size_t kBarColumns = 30;
constexpr const char* kEraseLine = "\r\033[K";
constexpr Duration kTurnOnTerminal = seconds(2);

thread_local std::string thread_label;
thread_local size_t thread_index = 0, thread_count = 1;

}  // namespace

void Ledger::append(const wire::Writer& record) {
    rdb::write_string(file_.tail(), record.view());
    file_.tail().u64(rdb::crc64(record.view()));
}

Result<> Ledger::read(const std::function<void(wire::Reader, uint64_t)>& visit) {
    TRY(file_.flush());
    rdb::Input in(file_.source(0, file_.size()));
    for (std::string record; in.string(record) && in.little(8) == rdb::crc64(record) && in.ok();)
        visit(wire::Reader(Bytes::copy(record)), in.offset());
    return !in.ok() && in.status().error().code == Errc::Io ? in.status() : Result<>();
}

Result<std::optional<wire::Reader>> Ledger::begin(bool resume) {
    std::optional<wire::Reader> last;
    uint64_t kept = 0;
    if (resume)
        TRY(read([&](wire::Reader record, uint64_t end) {
            if (record.u8() != kCheckpoint) return;
            last = std::move(record);
            kept = end;
        }));
    if (last && last->bytes().view() != job_)
        return fail(Errc::InvalidArgument,
                    "the interrupted run had another file, another cluster or other options. Leave "
                    "out --resume to start from the beginning");
    problems_ = last ? last->varint() : 0;
    TRY(file_.truncate(kept));
    return last;
}

Result<> Ledger::checkpoint(const wire::Writer& state) {
    append(wire::Writer().u8(kCheckpoint).bytes(job_).varint(problems_).raw(state.view()));
    return file_.flush();
}

Result<> Ledger::add(const Problem& problem) {
    ++problems_;
    wire::Writer record;
    record.u8(kProblem).u8(problem.database.has_value());
    if (problem.database) record.varint(*problem.database);
    append(record.bytes(problem.key).bytes(problem.reason));
    return file_.spill();
}

Result<> Ledger::for_each(const std::function<void(const Problem&)>& visit) {
    return read([&](wire::Reader record, uint64_t) {
        if (record.u8() != kProblem) return;
        const auto database = record.u8() ? std::optional(record.varint()) : std::nullopt;
        visit({database, record.bytes().str(), record.bytes().str()});
    });
}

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
