// sim/world/talkers/consumer.h: a reader of the feed of all keys (`world consumers=N`), which goes
// to another node at random and continues there with its cursor. It judges the counters of the
// workload `counter`: their values must rise from event to event, and none may be missing.
#pragma once

#include <map>
#include <set>

#include "sim/world/client.h"
#include "sim/world/talkers/talker.h"

namespace asterias::sim {

class Consumer final : private Talker {
public:
    // `seen` outlives it.
    Consumer(port::Shard& shard, std::vector<port::Address> doors, Observations& seen, Prng prng)
        : Talker(shard, std::move(doors), seen.strange, prng), seen_(seen) {}

    // An acknowledged increment that it has not seen, or an empty text.
    std::string missing() const;

private:
    void begin() override { ask(); }
    void step() override;
    void take(const resp::Value& page) override;
    void ask();
    void take_event(const resp::Value& event);

    Observations& seen_;
    std::string cursor_;
    Duration began_ = kNever;  // when it received its first cursor
    bool asks_ = false, has_failed_ = false;
    std::map<std::string, std::set<uint64_t>> values_;  // by counter
};

}  // namespace asterias::sim
