// edge/file/collector/chore.h: one kind of background task that the keyspace @files lists. A round
// reads the list and does some of the work. Rounds repeat until one finds no work, and wake()
// starts them again. Threading: one shard.
#pragma once

#include "edge/file/files.h"
#include "facet/file/chores.h"

namespace asterias::edge_collector {

class CollectorTask {
public:
    explicit CollectorTask(edge::Context& gateway);
    CollectorTask(const CollectorTask&) = delete;
    virtual ~CollectorTask() = default;

    void wake();

protected:
    enum class Next : uint8_t { Rest, GoOn, Pause };
    virtual file::ReadChores question() const { return {}; }
    // Does the work of one round. Must lead to exactly one call of end_round().
    virtual void work(file::PendingWork pending_work) = 0;
    void end_round(Next next);
    // `replied` does not run if this object is destroyed first.
    void send(kv::Command command, edge::Files::Replied replied);

    edge::Context& gateway_;

private:
    void begin_round();

    bool is_woken_ = false, is_busy_ = false;
    edge::Timer timer_;
    edge::Anchor<CollectorTask> anchor_{*this};
};

}  // namespace asterias::edge_collector
