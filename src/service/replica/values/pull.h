// service/replica/values/pull.h: stages a snapshot, and fetches only what this replica lacks
// (ADR 0104). It takes three passes:
// 1. It compares its rows with the snapshot's, range by range, and frees the values that the
//    snapshot no longer has. Committed entries have deleted those, so no client will read them.
// 2. It fetches the values that it lacks in the ranges that differ. They are kept as spares, so a
//    later attempt finds them, also after a restart or with another sender.
// 3. It stages all rows: its own from the equal ranges, and the sender's from the others.
// Threading: one shard.
#pragma once

#include "service/replica/values/exchange.h"

namespace asterias::replica {

class SnapshotPull {
public:
    // Requires: the replica has not applied the snapshot's index. The arguments outlive this
    // object, and this object outlives the install.
    SnapshotPull(Group& group, ValueExchange& exchange, SnapshotReceiver& receiver);

    // Errors: Cancelled (the receiver was dropped), InvalidArgument (an answer of the sender), and
    // those of the engine.
    port::Task<Result<void>> stage();
    // Whether some staged row may lack its value.
    bool is_incomplete() const { return is_incomplete_; }

private:
    struct Range {
        port::Span span;
        bool differs = false;
    };
    port::Task<Result<void>> compare(port::Span rest);
    port::Task<Result<void>> fetch_values(port::Span rest);
    port::Task<Result<void>> stage_rows(Range range);
    void note(port::Span span, bool differs);
    port::Task<Result<port::NamedPage>> own_rows(port::Span span);
    // Returns nothing if the sender's rows have the digest.
    port::Task<Result<std::optional<port::NamedPage>>> their_rows(PeerQuestion::Kind kind,
                                                                  port::Span span, Bytes digest);
    // Repeats `work` while it finds no space.
    template <typename T>
    port::Task<Result<T>> persist(std::function<Result<T>()> work);
    port::Task<Result<void>> pause();

    Group& group_;
    ValueExchange& exchange_;
    SnapshotReceiver& receiver_;
    port::ValueStore* const store_;
    const std::shared_ptr<port::NamedView> own_;
    std::vector<raft::Member> peers_;  // the sender comes first
    std::vector<Range> ranges_;
    bool is_incomplete_ = false;
};

}  // namespace asterias::replica
