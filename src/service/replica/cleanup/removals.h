// service/replica/cleanup/removals.h: what a leader deletes although no client asked for it: keys
// and fields past their deadline (expiry_scanner.h), the least recently used keys of a keyspace
// that is too large (evictor.h), and old results of requests (expiry_scanner.h). They are found off
// the shard, and each round of evaluation takes a few hundred of them.
#pragma once

#include "service/replica/apply/applier.h"
#include "service/replica/cleanup/evictor.h"
#include "service/replica/cleanup/expiry_scanner.h"
#include "service/replica/leader/lookups.h"
#include "service/replica/quota/quota.h"

namespace asterias::replica {

struct Removal {
    Bytes key;  // of the record
    std::vector<kv::Write> writes;
    int64_t fields_due_ms = 0;  // if not 0: the key stays, and a command has to expire its fields
    bool evicts = false;
};

class Removals {
public:
    // `spares`: a record that is being written, or is not to be deleted now.
    Removals(Group& group, Applier& applier, Quota& quota, std::function<bool(const Bytes&)> spares)
        : group_(group),
          applier_(applier),
          quota_(quota),
          spares_(std::move(spares)),
          expiry_scanner_(group.id(), group.keyspace) {}

    // A lead begins or ends.
    void reset();
    void note_deadline(int64_t at_ms) { expiry_scanner_.note(at_ms); }
    void note_expired(uint64_t keys) {
        if (keys) expired_.add(keys);
    }  // by commands
    bool is_due();
    // Begins the passes that are due. The engine has all that was applied.
    void search();
    // Begins a pass of the evictor, if one is due.
    void search_victims();
    // A command has looked up these records.
    void note_use(const kv::Command& command, const Head& head, HybridTime now);
    // The leader proposes this write of a record, or of a range of them.
    void touch(const kv::Write& write);
    void touch_result(const Bytes& key) { results_.touch(key); }

    bool empty() {
        return quota_.holds_removals() ||
               (!victim() && !expiry_scanner_.front() && !results_.front());
    }
    Removal front();
    // The front goes into this entry.
    void pop(LogIndex entry);

    // All that was past its deadline at that time is deleted by entries up to swept_through().
    bool is_past(int64_t at_ms) const { return expiry_scanner_.is_past(at_ms); }
    LogIndex swept_through() const { return swept_through_; }

private:
    port::Task<> sweep_pass(ExpiryScanner::Pass pass);
    port::Task<> evict_pass(uint64_t pass);
    // The next key to evict, or nullptr.
    const std::pair<const Bytes, Evictor::Victim>* victim();

    Group& group_;
    Applier& applier_;
    Quota& quota_;
    const std::function<bool(const Bytes&)> spares_;
    ExpiryScanner expiry_scanner_;
    Evictor evictor_;
    ResultScanner results_{group_, applier_};
    LogIndex swept_through_;
    Counter& expired_ = group_.parts.registry.counter(
        "asterias_expired_keys_total", "Expired keys found by the leaders on this node.");
    Counter& evicted_ =
        group_.parts.registry.counter("asterias_evicted_keys_total",
                                      "Keys deleted by the leaders on this node because their "
                                      "keyspace had reached its maximum size.");
};

}  // namespace asterias::replica
