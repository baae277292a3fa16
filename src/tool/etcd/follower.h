// tool/etcd/follower.h: watches all keys of the source, and passes their changes to the Writer.
// Threading: one thread.
#pragma once

#include "tool/etcd/writer.h"
#include "tool/transfer/transfer_report.h"

namespace asterias::app::from_etcd {

class Follower {
public:
    // Requires: the cluster has a complete copy of the source.
    Follower(EtcdPort& source, Writer& writer) : source_(source), writer_(writer) {}

    // Returns after a stop signal, when the cluster has the changes up to the time of the signal or
    // a few seconds have passed. Errors: NotFound if the source cannot send the next changes, so
    // that the keys have to be copied again; those of EtcdPort.
    Result<> run();

private:
    using Clock = std::chrono::steady_clock;

    Result<> watch();
    Result<> check_not_compacted();
    Result<> take(std::string_view piece);
    Result<> take_line(std::string_view line);
    Result<> look_around();
    bool is_done() const;

    EtcdPort& source_;
    Writer& writer_;
    Progress progress_{"follow", 0};
    std::string line_;      // that has not arrived whole
    int64_t complete_ = 0;  // the revision up to which the writer has received all changes
    bool wants_new_watch_ = false;
    Clock::time_point heard_at_, look_at_, match_at_;
    std::optional<Clock::time_point> stop_at_;
};

}  // namespace asterias::app::from_etcd
