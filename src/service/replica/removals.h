// service/replica/removals.h: what a leader deletes although no client asked for it: keys and
// fields past their deadline (sweeper.h), the oldest keys of a keyspace that is too large
// (evictor.h), and old results of requests (result_sweeper.h). They are found off the shard, and
// each round of evaluation takes a few hundred of them.
#pragma once

#include "service/replica/applier.h"
#include "service/replica/evictor.h"
#include "service/replica/result_sweeper.h"
#include "service/replica/sweeper.h"

namespace asterias::replica {

struct Removal {
    Bytes key;  // of the record
    std::vector<kv::Write> writes;
    int64_t fields_due_ms = 0;  // if not 0: the key stays, and a command has to expire its fields
};

class Removals {
public:
    // `spares`: a record that is being written, or is not to be deleted now.
    Removals(Group& group, Applier& applier, std::function<bool(const Bytes&)> spares)
        : group_(group),
          applier_(applier),
          spares_(std::move(spares)),
          sweeper_(group.id(), group.keyspace) {}

    // A lead begins or ends.
    void reset();
    void note_deadline(int64_t at_ms) { sweeper_.note(at_ms); }
    void note_expired(uint64_t keys) {
        if (keys) expired_.add(keys);
    }  // by commands
    // Begins the passes that are due. The engine has all that was applied.
    void search();
    // The leader proposes this write of a record, or of a range of them.
    void touch(const kv::Write& write);
    void touch_result(const Bytes& key) { results_.touch(key); }

    bool empty() { return !sweeper_.front() && !evictor_.front() && !results_.front(); }
    Removal front();
    // The front goes into this entry.
    void pop(LogIndex entry);

    // As in Evictor.
    bool refuses(size_t bytes) const { return evictor_.refuses(bytes); }
    void proposed(size_t bytes) { evictor_.proposed(bytes); }
    bool holds_back(Instant now) const { return evictor_.holds_back(now); }
    // All that was past its deadline at that time is deleted by entries up to swept_through().
    bool is_past(int64_t at_ms) const { return sweeper_.is_past(at_ms); }
    LogIndex swept_through() const { return swept_through_; }

private:
    port::Task<> sweep_pass(Sweeper::Pass pass);
    port::Task<> evict_pass(std::shared_ptr<Survey> survey, uint64_t pass);

    Group& group_;
    Applier& applier_;
    const std::function<bool(const Bytes&)> spares_;
    Sweeper sweeper_;
    Evictor evictor_;
    ResultSweeper results_{group_, applier_};
    LogIndex swept_through_, evicted_through_;
    uint64_t applied_bytes_ = 0;  // that the evictor knows of
    Counter& expired_ = group_.parts.registry.counter(
        "asterias_expired_keys_total", "Expired keys found by the leaders on this node.");
    Counter& evicted_ =
        group_.parts.registry.counter("asterias_evicted_keys_total",
                                      "Keys deleted by the leaders on this node because their "
                                      "keyspace had reached its maximum size.");
};

}  // namespace asterias::replica
