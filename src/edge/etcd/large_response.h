// edge/etcd/large_response.h: answers a call whose response exceeds one reply of the leader.
// It runs the reads of an etcd::Completion, and then sends the pieces as the client takes them.
// Threading: one shard.
#pragma once

#include "edge/etcd/call.h"
#include "facet/etcd/completion.h"

namespace asterias::edge_etcd {

class LargeResponse {
public:
    // The call owns this. `has_written` is true if its request may have changed keys.
    LargeResponse(EtcdCall& call, etcd::Completion completion, bool has_written);

    // Answers the call, or fails it.
    void gather();
    void on_room();
    void tick(Instant now);

private:
    void gather_after(Duration pause);
    void take(const Answered<etcd::Stepped>& read);
    void give_up(const Status& status);

    EtcdCall& call_;
    std::optional<etcd::Completion> completion_;  // until the response is sent
    const bool has_written_;
    std::deque<Bytes> pieces_;
    Gathered memory_;
    Instant last_progress_;
    edge::Timer timer_;
};

}  // namespace asterias::edge_etcd
