// tool/etcd/follower.h: watches all keys of the source, and sends their changes and leases to the
// cluster.
#pragma once

#include <map>

#include "facet/etcd/import.h"
#include "tool/etcd/port.h"
#include "tool/transfer/transfer_report.h"

namespace asterias::app::from_etcd {

// Sends the changes and leases of the source to the cluster, in the requests of
// facet/etcd/import.h. Threading: one thread.

// Counts the items that an import left out or found different, and keeps the first kListedMost.
struct Findings {
    struct Item {
        std::string kind, name, reason;
    };
    static constexpr size_t kListedMost = 1000;

    void add(std::string_view kind, std::string_view name, std::string_view reason);
    bool has(std::string_view name) const;

    std::vector<Item> listed;
    uint64_t count = 0;
};

class Writer {
public:
    using Action = etcd::ImportRequest::Action;

    Writer(EtcdPort& source, EtcdPort& target) : source_(source), target_(target) {}

    // Reads the headers of both sides, and the state of the last import. Drops what is queued.
    Result<> look();
    // Reads the revision of the source again.
    Result<> look_at_source();
    const etcd::ImportState& state() const { return state_; }
    int64_t own_revision() const { return state_.header.value_or(etcd::ResponseHeader()).revision; }
    int64_t source_revision() const { return source_header_.revision; }
    bool is_of_source() const { return state_.source == source_header_.cluster_id; }

    // Queues a change. If the queue is full, it is sent with this action and revision.
    Result<> add(const etcd::Event& event, Action action, int64_t revision);
    // Sends the queued changes, or a request without any.
    Result<> send(Action action, int64_t revision);
    // Returns the time to live that the source has granted to a lease, or 0 if the lease has ended.
    Result<int64_t> ttl_of(int64_t lease);
    // Copies the source's new leases, including those without keys, and removes those that ended.
    Result<> match_leases();
    // Gives each lease its full time, and lets the leases expire from now on.
    Result<> finish();

    uint64_t written() const { return written_; }
    uint64_t leases() const;
    const Findings& problems() const { return problems_; }
    Findings& problems() { return problems_; }

private:
    Result<> renew(const std::vector<etcd::LeaseGrantRequest>& leases);

    EtcdPort &source_, &target_;
    etcd::ResponseHeader source_header_;
    etcd::ImportState state_;
    etcd::ImportRequest queued_;
    size_t queued_bytes_ = 0;
    std::map<int64_t, int64_t> ttls_;  // by the IDs of leases
    uint64_t written_ = 0;
    Findings problems_;
};

// Watches all keys of the source, and passes their changes to the Writer.
// Threading: one thread.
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
