#include "tool/follow/replication.h"

#include "client/console/text.h"
#include "tool/rdb/import.h"
#include "tool/transfer/transfer_report.h"
#include "wire/errors/kinds.h"

namespace asterias::app::follow {
namespace {

constexpr Duration kMoment = milliseconds(50);
constexpr Duration kBetweenSignsOfLife = seconds(1);
constexpr const char* kValkeyVersion = "9.1.0";  // the newest whose snapshots wire/rdb reads

}  // namespace

Result<> Spool::append(std::string_view bytes) {
    const std::lock_guard lock(mutex_);
    const auto now = Clock::now();
    if (arrivals_.empty() || now - arrivals_.back().second >= kMoment)
        arrivals_.emplace_back(received_, now);
    received_ += bytes.size();
    file_.tail().raw(bytes);
    changed_.notify_one();
    return file_.flush();
}

void Spool::end(Error why) {
    const std::lock_guard lock(mutex_);
    ended_ = std::move(why);
    changed_.notify_one();
}

Result<std::string> Spool::take(Duration patience) {
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, patience, [this] { return taken_ < file_.size() || ended_; });
    if (ended_ && (taken_ == file_.size() || ended_->code != kSourceLost))
        return std::unexpected(*ended_);
    if (taken_ == file_.size()) return std::string();
    auto read = file_.source(taken_, file_.size());
    std::string bytes(TRY(read()));
    taken_ += bytes.size();
    if (taken_ == file_.size()) {
        TRY(file_.truncate(0));
        taken_ = 0;
    }
    return bytes;
}

Spool::Lag Spool::lag_behind(uint64_t offset) {
    const std::lock_guard lock(mutex_);
    while (arrivals_.size() > 1 && arrivals_[1].first <= offset)
        arrivals_.pop_front();
    if (offset >= received_ || arrivals_.empty()) return {};
    return {received_ - offset, Clock::now() - arrivals_.front().second};
}

Replication::Replication(const Source& source, Socket socket, StopAsked stop_asked)
    : source_(source), socket_(std::move(socket)), stop_asked_(std::move(stop_asked)) {
    socket_.set_timeout(kMoment);
}

Replication::~Replication() {
    is_closing_ = true;
    if (receiver_.joinable()) receiver_.join();
}

Result<std::unique_ptr<Replication>> Replication::open(const Source& source, const Bookmark& from,
                                                       StopAsked stop_asked) {
    auto socket = TRY(source.connect());
    auto replication =
        std::make_unique<Replication>(source, std::move(socket), std::move(stop_asked));
    TRY(replication->greet(from));
    return replication;
}

Result<> Replication::greet(const Bookmark& from) {
    using enum psync::Answer::Kind;
    if (const auto login = source_.login())
        if (const auto line = TRY(ask(*login)); line.starts_with('-'))
            return source_.refused(line.substr(1));
    // Stop if REPLCONF is refused, because a replica needs it to acknowledge writes.
    answer_line_ = TRY(ask({"REPLCONF", "capa", "eof", "capa", "psync2"}));
    const bool resumes = !from.history.empty();
    if (!answer_line_.starts_with('-')) {
        // Valkey otherwise sends an old format, and gives up at a hash field with a TTL. Redis
        // answers with an error, which does no harm.
        TRY(ask({"REPLCONF", "version", kValkeyVersion}));
        answer_line_ = TRY(ask({"PSYNC", resumes ? from.history : "?",
                                resumes ? std::to_string(from.offset + 1) : "-1"}));
    }
    answer_ = TRY(psync::parse_answer(answer_line_));
    answer_line_.erase(0, 1);
    if (answer_.kind == NotYet || errors::is(answer_line_, errors::NoAuth))
        return source_.refused(answer_line_);
    if (answer_.kind != Continues) return {};
    if (!resumes) return fail(Errc::Corrupt, "Redis sends writes where a snapshot was asked for");
    answer_.offset = from.offset;
    if (answer_.history.empty()) answer_.history = from.history;
    return {};
}

Result<> Replication::send(const Source::Command& command) {
    const auto sent = socket_.write(request_text({command}));
    if (!sent) return source_.lost(sent.error().context);
    return {};
}

Result<std::string> Replication::ask(const Source::Command& command) {
    TRY(send(command));
    for (psync::LineParser parser;;) {
        TRY(await_input());
        if (auto line = TRY(parser.next(input_))) return std::move(*line);
    }
}

Result<std::string> Replication::receive() {
    auto bytes = socket_.read();
    const auto now = Spool::Clock::now();
    if (!bytes && bytes.error().code == Errc::Timeout && now - heard_ < kSourceSilenceMost)
        return std::string();
    if (!bytes) return source_.lost(bytes.error().context);
    if (bytes->empty()) return source_.lost("it has closed the connection");
    heard_ = now;
    return bytes;
}

Result<> Replication::await_input() {
    while (input_.empty()) {
        if (stop_asked_()) return fail(Errc::Cancelled, "stopped");
        buffer_ = TRY(receive());
        input_ = buffer_;
    }
    return {};
}

Result<TransferFile> Replication::receive_snapshot() {
    auto file = TRY(scratch_file());
    Progress progress("receiving", 0);
    for (psync::SnapshotParser parser; !parser.is_complete();) {
        TRY(await_input());
        const std::string bytes = TRY(parser.next(input_));
        file.tail().raw(bytes);
        TRY(file.spill());
        if (progress.is_due()) progress.draw(file.size(), parser.length(), size_text(file.size()));
    }
    TRY(file.flush());
    return file;
}

Result<> Replication::start_writes(size_t word_bytes_max) {
    auto file = TRY(scratch_file());
    spool_.emplace(std::move(file), answer_.offset);
    TRY(spool_->append(std::exchange(input_, {})));
    writes_.emplace(answer_.offset, word_bytes_max);
    receiver_ = std::thread([this] {
        if (auto received = receive_writes(); !received) spool_->end(std::move(received.error()));
    });
    return {};
}

// After a snapshot with an end mark, Redis sends no write before the first acknowledgement.
Result<> Replication::receive_writes() {
    uint64_t told = 0;
    for (Spool::Clock::time_point due; !is_closing_;) {
        if (const auto now = Spool::Clock::now(); now >= due || acknowledged_ != told) {
            told = acknowledged_;
            due = now + kBetweenSignsOfLife;
            TRY(send({"REPLCONF", "ACK", std::to_string(told)}));
        }
        const std::string bytes = TRY(receive());
        if (!bytes.empty()) TRY(spool_->append(bytes));
    }
    return {};
}

Result<std::optional<psync::Command>> Replication::next(Duration patience) {
    while (true) {
        auto command = writes_->next(input_);
        if (!command || *command) return command;
        buffer_ = TRY(spool_->take(patience));
        input_ = buffer_;
        if (input_.empty()) return std::nullopt;
    }
}

}  // namespace asterias::app::follow
