// tool/follow/relay.h: passes what one connection to Redis delivers on to the cluster: first an RDB
// file, and then the writes in rounds.
#pragma once

#include <atomic>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <set>
#include <thread>

#include "proto/psync/replication.h"
#include "tool/follow/source.h"
#include "tool/follow/steps.h"
#include "tool/follow/target.h"
#include "tool/transfer/transfer_file.h"
#include "tool/transfer/transfer_report.h"
#include "wire/rdb/file.h"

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

// One connection on which Redis treats the importer as a replica.
//
// Redis drops a replica that is silent or reads too slowly. So a thread of its own receives the
// writes into a temporary file and answers Redis, also while the snapshot is loaded or the cluster
// has no leader. Errors: those of Source, of the file, and Corrupt.
// Threading: one thread calls all methods.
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

// An RDB file on its way into a Target. Unlike the import of a file, it leaves nothing out: later
// writes would build on a key that is missing.
// Errors: those of Target; Conflict for a key that the cluster cannot take. Threading: one thread.

// Receives a key, and how many bytes of the file were read. Its error ends the reading.
using KeyVisitor = std::function<Result<>(const KeyName&, uint64_t)>;

// Reads all of the file, and writes nothing. Errors: also Corrupt.
Result<rdb::FileReader::Rest> check_snapshot(const TransferFile& file, const Link& link,
                                             const KeyVisitor& checked);

// Writes the keys that have not expired, over those that exist.
Result<> load_snapshot(const TransferFile& file, Target& target, const KeyVisitor& loaded);

// Passes the writes of one connection to Redis on to the cluster, in rounds. A round takes what has
// arrived, and ends between two transactions of Redis unless one is too large.
// Errors: those of Replication and Target. Threading: one thread.
struct RelayCounts {
    uint64_t writes = 0;        // commands of Redis
    uint64_t copied_again = 0;  // keys that were in doubt
};

class Relay {
public:
    // All outlive it. Requires: the writes of `replication` begin at target.resume().
    Relay(Source& source, Replication& replication, Target& target, const Caller& caller,
          RelayCounts& counts);

    struct Drained {
        size_t doubts = 0;              // keys that still differ, because Redis keeps changing them
        bool is_still_written = false;  // Redis has made writes since the stop
    };
    // Follows until the user asks for a stop, and then applies all writes that Redis made before.
    Result<Drained> run(const StopAsked& stop_asked);

private:
    // Steps that are read and not applied.
    struct Batch {
        std::vector<Step> steps{};
        size_t bytes = 0;
    };

    Result<> follow(const StopAsked& stop_asked);
    Result<Drained> drain();
    // Reads no command behind `until`. Waits a moment if none has arrived.
    Result<> round(uint64_t until);
    Result<> take(psync::Command command);
    Result<> perform_alone(const Plan& plan);
    Result<> apply();
    Result<> reach(uint64_t offset);
    Result<> reach_present();
    Result<> reach_received();
    Result<> settle_doubts();
    Result<> settle(const Moment& moment);
    void show_progress();

    Source& source_;
    Replication& replication_;
    Target& target_;
    const Caller& caller_;
    RelayCounts& counts_;
    Bookmark read_;  // behind the last command that was read
    Planner planner_;
    Batch batch_;
    uint64_t level_at_;  // the offset at which there last was no lag
    Progress progress_;
    std::set<std::string> told_;  // names of commands whose keys are copied instead
};

}  // namespace asterias::app::follow
