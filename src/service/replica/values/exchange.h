// service/replica/values/exchange.h: the questions that the replicas of a group ask each other
// about rows and values, and their answers (ADR 0104).
// 1. Any replica gives a value by its name. The asker checks the fingerprint.
// 2. Only the sender of a snapshot gives rows. Only its word counts that a value is gone, because
//    only its state is known to be at least as new as the snapshot.
// Threading: one shard.
#pragma once

#include <map>

#include "service/replica/driver/group.h"
#include "service/replica/snapshot/snapshot_receive.h"

namespace asterias::replica {

// Returns what `work` returns on a thread of the engine. `work` owns what it uses.
template <typename T>
port::Task<Result<T>> in_engine_thread(const Parts& parts, std::function<Result<T>()> work) {
    const auto result = std::make_shared<Result<T>>();
    port::Engine::Work visit = [result, own = std::move(work)](port::EngineSnapshot&) {
        *result = own();
    };
    co_await parts.engine.visit(parts.shard, parts.engine.snapshot(), std::move(visit));
    co_return std::move(*result);
}

// The most that one answer lists.
inline port::ScanLimit page_limit(const Parts& parts) {
    return {.entries = kPiecePairsMax, .bytes = parts.snapshot_pace.piece_bytes};
}

// Returns the members that hold data, without `self`.
std::vector<raft::Member> holders_in(const raft::Membership& membership, ReplicaId self);

class ValueExchange {
public:
    explicit ValueExchange(Group& group) : group_(group) {}

    // Returns nothing if the peer refuses, or answers no question for the time `patience`.
    // `snapshot` is the ID of the snapshot that the peer sends, or 0.
    port::Task<std::optional<PeerAnswer>> ask(raft::Member peer, uint64_t snapshot,
                                              PeerQuestion question, Duration patience);

    struct Order {
        port::NamedRows names;
        std::vector<raft::Member> peers;  // are asked in this order
        Duration patience;
        // If this is set, the values become its spares, and the first peer is its sender.
        // Otherwise they are mended. It outlives the task.
        SnapshotReceiver* snapshot = nullptr;
    };
    struct Outcome {
        size_t fetched = 0;
        std::vector<Bytes> lost{};  // keys whose values are damaged on all peers
        ReplicaId giver{};          // the last peer that gave a value
        // Set if a value was not stored, or a snapshot's sender gave no answer (Timeout).
        std::optional<Error> error{};
        bool is_contradicted = false;  // for some key, all peers have a value with another name
    };
    port::Task<Outcome> fetch(Order order);
    // Waits until the snapshot's rate allows `bytes` more. `snapshot` outlives the task.
    port::Task<> keep_rate(SnapshotReceiver& snapshot, uint64_t bytes);

    // `sender` is the snapshot that is on its way to the asker, or nullptr.
    void on_question(NodeId from, SnapshotMessage message, const SnapshotSender* sender);
    void on_answer(NodeId from, SnapshotMessage message);
    // Ends the questions to that node, or to all nodes if it is 0.
    void abandon(NodeId peer);

private:
    struct Pending {
        NodeId node;
        port::Signal changed;
        bool is_over = false;
        std::optional<PeerAnswer> answer{};
    };
    // In these, the references outlive the task.
    port::Task<> fetch_batches(const Order& order, size_t& next, Outcome& outcome);
    port::Task<Result<void>> fetch_batch(const Order& order, port::NamedRows names,
                                         Outcome& outcome);
    port::Task<Result<void>> store(const Order& order, std::vector<port::KeyValue> values);
    port::Task<bool> send(NodeId to, SnapshotMessage message);
    port::Task<> serve(NodeId to, SnapshotMessage message, std::shared_ptr<port::NamedView> view);

    Group& group_;
    std::map<uint64_t, std::shared_ptr<Pending>> pending_;
    std::map<NodeId, uint64_t> answers_;  // how many each node has given
    size_t serving_ = 0;
    Counter& repaired_ = group_.parts.registry.counter(
        "asterias_repair_values_total",
        "Values of topics and files that this node could not read, and fetched from another node.");
    Counter& repaired_bytes_ = group_.parts.registry.counter(
        "asterias_repair_value_bytes_total",
        "Bytes of the values that this node could not read, and fetched from another node.");
};

}  // namespace asterias::replica
