// service/replica/snapshot/snapshots.h: the snapshots of a replica (ADR 0014). A peer that needs
// what the log no longer has gets the state as of one index, read from a frozen view
// (snapshot_send.h).
// There it is staged aside and verified, and then installed between two records of the journal,
// while nothing is applied. After a crash, start-up finds the state wholly replaced or not at all.
#pragma once

#include <map>

#include "service/replica/driver/stored_log.h"
#include "service/replica/snapshot/snapshot_receive.h"

namespace asterias::replica {

class ValueExchange;

class OutgoingSnapshots {
public:
    OutgoingSnapshots(Group& group, Applier& applier) : group_(group), applier_(applier) {}

    void want(const raft::SnapshotWanted& wanted) { wanted_[wanted.to.replica] = wanted; }
    void start();
    void tick(uint64_t log_bytes);
    void on_reply(const SnapshotReply& reply);
    void on_peer_down(NodeId peer);
    void end(const std::string& why);
    const auto& senders() const { return sending_; }
    bool is_idle() const { return sending_.empty() && wanted_.empty(); }

private:
    void start_snapshot(const raft::SnapshotWanted& wanted);
    uint64_t rate_for(ReplicaId to) const;
    port::Task<> send_snapshot(ReplicaId to);
    void hand_over();

    Group& group_;
    Applier& applier_;
    std::map<ReplicaId, std::unique_ptr<SnapshotSender>> sending_;
    std::map<ReplicaId, raft::SnapshotWanted> wanted_;  // and not sent yet
    Counter& snapshots_sent_ =
        group_.counter("asterias_group_snapshots_sent_total",
                       "Snapshots sent to another node and installed there.");
    Counter& snapshots_given_up_ =
        group_.counter("asterias_group_snapshots_given_up_total",
                       "Snapshots for another node that were abandoned.");
    Counter& snapshots_resumed_ =
        group_.counter("asterias_group_snapshots_resumed_total",
                       "Times that an interrupted snapshot was continued where it had stopped.");
};

class Installer {
public:
    // `drain` carries out the outputs of the core.
    Installer(Group& group, Applier& applier, StoredLog& log, ValueExchange& exchange,
              std::function<void()> drain)
        : group_(group),
          applier_(applier),
          stored_log_(log),
          exchange_(exchange),
          drain_(std::move(drain)) {}

    void receive_snapshot(NodeId from, SnapshotMessage message);
    void drop_snapshot();
    void watch_snapshot();
    const SnapshotReceiver* receiver() const { return receiving_.get(); }

private:
    void begin_snapshot(NodeId from, SnapshotMessage message);
    void reply_snapshot(NodeId to, const SnapshotMessage& about, SnapshotReply::Kind kind,
                        uint64_t next = 0, std::string why = {});
    port::Task<> take_in_snapshot();
    void engine_failed(const Error& error);
    port::Task<Result<void>> stage_pieces();
    port::Task<Result<void>> install();
    port::Task<Result<void>> load_records(LogIndex at);
    void installed(Applied applied, const raft::SnapshotMeta& meta);

    Group& group_;
    Applier& applier_;
    StoredLog& stored_log_;
    ValueExchange& exchange_;
    const std::function<void()> drain_;
    std::unique_ptr<SnapshotReceiver> receiving_;
    SnapshotSlot slot_{group_.parts.receiving};
    Counter& snapshots_installed_ = group_.counter("asterias_group_snapshots_installed_total",
                                                   "Snapshots installed on this node.");
    Counter& snapshots_refused_ =
        group_.counter("asterias_group_snapshots_refused_total",
                       "Snapshots from other nodes that were not installed.");
};

}  // namespace asterias::replica
