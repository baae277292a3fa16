// service/backup/maker.h: makes the backups that are due, and checks the store between them.
// 1. A backup reads no chunk of its predecessor that no entry has touched.
// 2. Its description is written last: after its chunks, after a moment that it can restore, and
//    after the progress that names their segments.
// Threading: shard 0.
#pragma once

#include "service/backup/shift.h"
#include "service/backup/shipper.h"

namespace asterias::backup {

// Calls Shift::check_history() until the shift ends: often at first, because two copies of a
// cluster that start together each find the store unchanged. `shift` outlives the task.
port::Task<> watch_history(Shift& shift);

class Maker {
public:
    // The references outlive this object.
    Maker(Shift& shift, Shipper& shipper)
        : shift_(shift), shipper_(shipper), uploads_(shift, shift.backup_trouble) {}

    // Runs until the shift ends. Requires: it has begun.
    port::Task<> run();

    bool is_running() const { return job_.has_value(); }
    uint64_t read_bytes() const { return job_ ? job_->read_bytes : 0; }
    // Returns what the running backup is waiting for, or an empty text.
    const std::string& delay() const { return delay_; }

private:
    struct Job {
        uint64_t id = 0;
        bool is_full = false;
        uint64_t request = 0;
        int64_t began_ms = 0;
        uint64_t renewed_below = 0;  // a base that begins before this segment is made again
        uint64_t chunks = 0, read_bytes = 0;
    };

    port::Task<> patrol();
    port::Task<> make(bool is_full);
    port::Task<Result<>> read_groups();
    port::Task<Result<>> read_group(GroupId group);
    port::Task<Result<>> wait_for_moment();
    port::Task<> publish(trust::Identity identity);
    bool lacks_base(GroupId group);
    bool has_new_identity();

    Shift& shift_;
    Shipper& shipper_;
    Uploads uploads_;
    std::optional<Job> job_;
    std::string delay_;
    Instant identity_due_{}, patrol_due_{};
};

}  // namespace asterias::backup
