// tool/follow/replication.h: one connection on which Redis treats the importer as a replica.
//
// Redis drops a replica that is silent or reads too slowly. So a thread of its own receives the
// writes into a temporary file and answers Redis, also while the snapshot is loaded or the cluster
// has no leader. Errors: those of Source, of the file, and Corrupt.
// Threading: one thread calls all methods.
#pragma once

#include <atomic>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <thread>

#include "proto/psync/replication.h"
#include "tool/follow/source.h"
#include "tool/follow/steps.h"
#include "tool/transfer/transfer_file.h"

namespace asterias::app::follow {

// The bytes that have arrived and are not read yet. Threading: any thread.
class Spool {
public:
    using Clock = std::chrono::steady_clock;

    // `offset` is that of the byte before the first one.
    Spool(TransferFile file, uint64_t offset) : file_(std::move(file)), received_(offset) {}

    Result<> append(std::string_view bytes);
    // take() reports the error behind the last bytes.
    void end(Error why);
    // Returns no bytes if none arrive within `patience`.
    Result<std::string> take(Duration patience);

    struct Lag {
        uint64_t bytes = 0;
        Duration time{};  // since the oldest of them arrived
    };
    Lag lag_behind(uint64_t offset);

private:
    std::mutex mutex_;
    std::condition_variable changed_;
    TransferFile file_;
    uint64_t taken_ = 0;  // of the file
    uint64_t received_;
    std::deque<std::pair<uint64_t, Clock::time_point>> arrivals_;  // of the bytes behind an offset
    std::optional<Error> ended_;
};

class Replication {
public:
    // Asks for the writes behind `from`, or for a snapshot if that has no history.
    static Result<std::unique_ptr<Replication>> open(const Source& source, const Bookmark& from,
                                                     StopAsked stop_asked);
    Replication(const Source& source, Socket socket, StopAsked stop_asked);
    Replication(const Replication&) = delete;
    ~Replication();

    // Never NotYet. Its history and offset are filled in, unless it is Refused.
    const psync::Answer& answer() const { return answer_; }
    const std::string& answer_line() const { return answer_line_; }
    // Once, if the answer announces it.
    Result<TransferFile> receive_snapshot();

    // Once, before the methods below.
    Result<> start_writes(size_t word_bytes_max);
    // Returns nothing if no whole command arrives within `patience`.
    Result<std::optional<psync::Command>> next(Duration patience);
    // Tells Redis that the cluster has the writes up to there, which its WAIT counts.
    void acknowledge(uint64_t offset) { acknowledged_ = offset; }
    Spool::Lag lag_behind(uint64_t offset) { return spool_->lag_behind(offset); }

private:
    Result<> greet(const Bookmark& from);
    Result<> send(const Source::Command& command);
    Result<std::string> ask(const Source::Command& command);
    // Returns no bytes if none have arrived for a moment.
    Result<std::string> receive();
    Result<> await_input();
    Result<> receive_writes();

    const Source& source_;
    Socket socket_;  // the receiver's, once that runs
    Spool::Clock::time_point heard_ = Spool::Clock::now();
    const StopAsked stop_asked_;
    psync::Answer answer_;
    std::string answer_line_;
    std::string buffer_;
    std::string_view input_;  // what is not parsed of the buffer
    std::optional<psync::WriteStream> writes_;
    std::optional<Spool> spool_;
    std::atomic<uint64_t> acknowledged_ = 0;
    std::atomic<bool> is_closing_ = false;
    std::thread receiver_;
};

}  // namespace asterias::app::follow
