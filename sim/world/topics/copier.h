// sim/world/topics/copier.h: a client of the commands TOPIC.*. It writes numbered keys, has their
// changes captured in a topic, and copies these into a second topic with MULTI and TOPIC.COMMIT IF.
// 1. The second topic gets each key once and in order, so no change is lost or doubled on the way.
// 2. The feed has no gap.
// 3. A trim deletes exactly the records before its offset.
#pragma once

#include <map>

#include "sim/world/client.h"
#include "sim/world/flows/asker.h"

namespace asterias::sim {

class Copier final : private Asker {
public:
    // `address` is the name of its machine. `seen` outlives it.
    Copier(port::Shard& shard, const std::string& address, std::vector<port::Address> doors,
           Observations& seen, Prng prng);

    // Empty once the clients have stopped, and all is copied.
    std::string missing() const;
    // How often each thing has happened that the scenario is for.
    std::map<std::string, uint64_t> sites() const;

private:
    void think() override;
    std::string key_of(uint64_t number) const { return name_ + "-" + std::to_string(number); }
    void copy(const resp::Value& page);
    void audit(const resp::Value& page);

    Observations& seen_;
    const std::string name_, changes_;  // the first is also that of the second topic, and the group
    bool has_topics_ = false, has_stopped_ = false;
    uint64_t written_ = 0, audited_ = 0, trimmed_ = 0, conflicts_ = 0;
};

}  // namespace asterias::sim
