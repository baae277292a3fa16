// edge/etcd/concurrency/waiter.h: the base of a call that reads some keys, waits until they
// change, and reads them again. It waits with ordinary watches, so it misses no change.
// Threading: one shard.
#pragma once

#include <list>

#include "edge/etcd/call.h"

namespace asterias::edge_etcd {

// etcd runs the lock and election services as a client of itself, which loses the codes of errors.
// The errors after which a client should try again keep their codes here.
Status as_in_recipes(Status status);
// The keys of all candidates for a lock or an election.
etcd::KeyRange candidates_of(const Bytes& name);
// Reads the candidate that was created first.
etcd::RangeRequest first_of(const etcd::KeyRange& candidates);

class Waiter : private Watcher {
public:
    Waiter(EtcdCall& call, etcd::KeyRange candidates);
    ~Waiter() override;

    // Fails the call if its user may no longer read the candidates.
    void review_rights();
    void on_room();

protected:
    // Reads the keys. `revision` is no later than the change that was awaited, or 0 if unknown.
    virtual void look(int64_t revision) = 0;
    // Runs a step that only reads. After a passing error, it calls look() again instead of `done`.
    void read(etcd::Step step, Bytes message, int64_t revision,
              std::move_only_function<void(const etcd::Stepped&)> done);
    // The first change of the keys after the revision `seen` ends all waits, and calls look().
    enum class For : uint8_t { Deletion, AnyChange };
    void await(const etcd::KeyRange& keys, For what, int64_t seen);

    EtcdCall& call() const { return call_; }
    EtcdParts& parts() const { return parts_; }
    const etcd::KeyRange& candidates() const { return candidates_; }

private:
    bool send_events(const Watch&, std::span<const etcd::Change* const> changes, int64_t) override;
    bool begin_gathering(const Watch& watch) override;
    void end_compacted(Watch&, int64_t, std::string_view) override { look_after({}, 0); }
    void on_no_leader() override;

    void look_after(Duration delay, int64_t revision);
    void stop_watching();

    EtcdCall& call_;
    EtcdParts& parts_;
    const etcd::KeyRange candidates_;
    std::list<Watch> watches_;
    std::optional<int64_t> held_back_;  // the revision to look at when the client reads again
    edge::Timer timer_;
};

}  // namespace asterias::edge_etcd
