// service/ap/quorums.h: reads and writes of one key, as in Dynamo.
//
// 1. A write is evaluated by one copy, the nearest owner that can be reached. The cells that it
//    changed go to all other holders, and to a stand-in for each owner that cannot be reached.
// 2. A write that may have been evaluated is never given to a second copy, where it would count
//    twice. Its reply is UNKNOWN.
// 3. A read is evaluated by the same copy. R - 1 others send a digest. If one differs, its cells
//    are merged and the read is repeated. Copies that were behind are repaired after the reply.
//    A command on some elements compares only these, unless the outlines of the key disagree.
// 4. A removal is such a read first, so that it sees what R copies have. So is any other write, if
//    it is strict or copies may be behind.
// 5. Before a copy takes a key for expired, empty or of another type, it merges the whole key from
//    all copies that can be reached, whatever R is.
// 6. Unless a command is strict, R and W shrink to the copies that can be reached. But a command
//    that lacks owners first waits for those that are awaited (links.h).
// Threading: one shard.
#pragma once

#include <deque>
#include <memory>

#include "port/scope.h"
#include "port/sync.h"
#include "service/ap/exchange.h"

namespace asterias::ap {

// Lets so many tasks in at a time, in the order of their arrival.
// Threading: one shard.
class Gate {
public:
    Gate(port::Shard& shard, size_t places) : shard_(shard), free_(places) {}

    // True if the caller has a place. Otherwise it has to await wait().
    bool try_enter() { return free_ > 0 && free_-- > 0; }
    port::Task<> wait() {
        const auto turn = waiting_.emplace_back(std::make_shared<port::Signal>(shard_));
        co_await turn->wait();
    }
    void leave() {
        if (waiting_.empty()) return void(++free_);
        waiting_.front()->notify();
        waiting_.pop_front();
    }

private:
    port::Shard& shard_;
    size_t free_;
    std::deque<std::shared_ptr<port::Signal>> waiting_;
};

// A keyspace, as this node sees it.
struct View {
    PlacementPtr placement;
    dial::Terms terms;
    NodeId self;
    std::string zone;
    uint64_t generation = 0;    // of the catalogue
    bool is_closing = false;    // its keys are counted for a drop
    bool is_read_only = false;  // the site takes no writes, so the copies are not kept up
};
using ViewPtr = std::shared_ptr<const View>;

// A command with one key.
struct Operation {
    kv::Command command;
    std::shared_ptr<const execute::Wish> wish;
    Instant deadline;
    execute::Completion done;
    Duration patience{};  // the time that it had at first
};
using Operations = std::deque<Operation>;

// The error for a choice that the keyspace cannot meet.
std::optional<std::string> refusal_of(const View& view, const kv::Command& command,
                                      const execute::Demand& demand);

class Quorums {
public:
    // The references outlive this object, and the tasks of `scope` end before it.
    Quorums(port::Shard& shard, port::Scope& scope, Links& links, Exchange& exchange,
            Figures& figures)
        : shard_(shard), scope_(scope), links_(links), exchange_(exchange), figures_(figures) {}

    // Takes at least one operation from the front, and returns when later ones may begin. Writes
    // are answered afterwards. The queue outlives the task, and others only add to its end.
    port::Task<> advance(ViewPtr view, Bytes key, Operations& queue);

private:
    struct Turn;
    struct Route;
    struct Spread;

    // More turns at a time would only wait at the copies, where their time runs out.
    static constexpr size_t kTurnsMax = 2048, kBoundedTurnsMax = 64;

    port::Task<> run(Turn& turn);
    port::Task<bool> synchronise(const Turn& turn, const RingCopy* copy, std::vector<Item> cells,
                                 Instant deadline);
    Route route_of(const Turn& turn) const;
    bool awaits_copies(const Turn& turn, const Route& route) const;
    bool has_to_read(const Turn& turn, const Route& route) const;
    // False: no answer was given, and the turn begins again.
    port::Task<bool> read(Turn& turn, Route route);
    port::Task<bool> write(Turn& turn, Route route);
    // These two bring the first copy up to date. False: they have failed.
    port::Task<bool> read_parts(Turn& turn, Route route);
    port::Task<bool> read_whole_key(Turn& turn, Route route);
    port::Task<Heard> read_repaired(const Turn& turn, const Route& route, Order order);
    port::Task<> repair(ViewPtr view, const RingCopy* from, const RingCopy* to,
                        std::vector<Bytes> parts);
    std::shared_ptr<Spread> spread(Turn& turn, const Route& route, Heard& heard, Instant deadline);
    void conclude(Spread& spread);
    bool fail(Turn& turn, const kv::Reply& error, size_t count);

    port::Shard& shard_;
    port::Scope& scope_;
    Links& links_;
    Exchange& exchange_;
    Figures& figures_;
    size_t repairs_ = 0;
    Instant last_served_;
    Gate turns_{shard_, kTurnsMax}, bounded_turns_{shard_, kBoundedTurnsMax};
    // The copies that are being synchronised for a bound, each with the writes that wait for that.
    std::map<KeyspaceId, std::vector<std::shared_ptr<port::Signal>>> synchronising_;
};

}  // namespace asterias::ap
