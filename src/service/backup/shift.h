// service/backup/shift.h: the time for which one node ships to one store, and the state that its
// tasks share.
// 1. A shift begins by raising Progress::shift, and only the latest shift can write the record.
// 2. All file names have the shift, or an ID that was recorded first. So a deposed shift that still
//    uploads overwrites nothing.
// 3. Replicas are told to release only the entries that the record names as stored.
// 4. A segment is uploaded only after its stamp has committed. So any other segment in the store
//    shows that a copy of this cluster has written to the timeline, and a new timeline begins.
// Threading: shard 0.
#pragma once

#include <functional>
#include <memory>

#include "core/backup/tracks.h"
#include "service/backup/pace.h"
#include "service/backup/report.h"
#include "service/store/keeper.h"
#include "service/stream/local_source.h"

namespace asterias::backup {

// These outlive every shift.
struct BackupParts {
    node::ClusterAccess& access;
    stream::LocalSource& source;
    node::StoreKeeper& keeper;
    Metrics& metrics;
    const Pace& pace;
    Log log;
};

struct Recorded {
    int64_t version = 0;
    Progress progress;  // has no timeline if there is no record
};
// `access` outlives the task. Errors: Unavailable, Closed, Unsupported.
port::Task<Result<Recorded>> read_progress(node::ClusterAccess& access);

// The calls of one kind that have failed in a row.
struct CallFailures {
    std::string what;  // the last error, or empty after a success
    Instant since{};
};

class Shift : public BackupParts {
public:
    Shift(const BackupParts& parts, Schedule ordered, stream::Timeline source_timeline)
        : BackupParts(parts), schedule(std::move(ordered)), timeline_(source_timeline) {}

    // Opens the store, takes over the record, and loads the bases. Returns false if the shift has
    // ended before that.
    port::Task<bool> begin();
    bool is_for(const Schedule& ordered, const stream::Timeline& source_timeline) const;
    bool goes_on() const { return !is_over_ && !access.closing(); }
    void end() { is_over_ = true; }

    // Records the progress as it is now, and repeats that until it succeeds. Returns false if the
    // shift has ended.
    port::Task<bool> save();

    // Commits the stamp of a segment, and updates `lineage`. It repeats and returns as save() does.
    port::Task<bool> stamp(uint64_t segment);
    // If the store has files of another history, this ends the shift, records a new timeline, and
    // fails with Closed.
    port::Task<Result<>> check_history();

    // Counts and logs the result of a call of the store.
    void note(CallFailures& trouble, const Result<>& result);
    // Reports a file that the store has lost, which makes a new backup due.
    void note_loss(const std::string& file);
    // Returns the error of a kind of call that has failed for some seconds, or an empty text.
    std::string store_trouble() const;
    // These repeat a call that reports a file as missing or damaged, because a store may do so by
    // mistake. They return any other error at once.
    port::Task<Result<Bytes>> get_surely(std::string file);
    port::Task<Result<Backup>> get_backup(uint64_t id);

    Schedule schedule;
    std::shared_ptr<port::ObjectStore> store;
    Progress progress;  // without its groups, which are in `tracks`
    Tracks tracks;
    stream::Lineage lineage;  // as of the last stamp
    CallFailures segment_trouble, backup_trouble, reading_trouble, pruning_trouble;

private:
    port::Task<Result<>> take_over();
    port::Task<Result<bool>> has_other_history(uint64_t timeline, uint64_t next_segment);
    Progress next_timeline(const Progress& before) const;
    bool needs_stamps(const Progress& record) const;
    port::Task<Result<>> load_bases();
    port::Task<Result<bool>> write(int64_t version, Progress record);

    const stream::Timeline timeline_;
    bool has_begun_ = false, is_over_ = false;
};

// Uploads files in the background, and repeats each until it is stored or the shift ends.
class Uploads {
public:
    // The references outlive this object. Await wait_below(1) before destroying it.
    Uploads(Shift& shift, CallFailures& trouble)
        : shift_(shift), trouble_(trouble), ended_(shift.access.shard()) {}

    void put(std::string file, Bytes content, std::function<void()> on_stored = {});
    // Waits until fewer than `count` uploads are running. Only one task may wait.
    port::Task<> wait_below(size_t count);

private:
    port::Task<> upload(std::string file, Bytes content, std::function<void()> on_stored);

    Shift& shift_;
    CallFailures& trouble_;
    port::Signal ended_;
    size_t running_ = 0, failing_ = 0;
};

}  // namespace asterias::backup
