// sim/world/flows/subscriber.h: a machine that writes keys and messages, and serves the delivery of
// both (`world deliveries=N`; the scenario also needs consumers, for whom histories are kept).
// 1. The service accepts each acknowledged message, and the event of each acknowledged key.
// 2. Each has one Idempotency-Key of its own. So no event has entered the queue twice.
// 3. The feed has no gap.
#pragma once

#include <map>
#include <set>

#include "sim/world/client.h"
#include "sim/world/flows/asker.h"
#include "sim/world/flows/web_server.h"

namespace asterias::sim {

class Subscriber final : private Asker, private WebServer {
public:
    // `address` is the name of its machine. `seen` outlives it.
    Subscriber(port::Shard& shard, const std::string& address, std::vector<port::Address> doors,
               Observations& seen, Prng prng);

    // Empty once the clients have stopped, and all is delivered.
    std::string missing() const;
    // How often each thing has happened that the scenario is for.
    std::map<std::string, uint64_t> sites() const;

private:
    enum class Stage : uint8_t { AwaitsHistory, AwaitsCursor, Writes, HasStopped };

    void step() override;
    void think() override;
    void write();
    int serve(const std::string&, const std::string& key, std::string_view body) override;

    Observations& seen_;
    const std::string name_;
    Stage stage_ = Stage::AwaitsHistory;
    uint64_t written_ = 0, repeats_ = 0;
    std::set<std::string> accepted_;                      // keys and bodies
    std::map<std::string, std::string> keys_, subjects_;  // by these, and by Idempotency-Key
};

}  // namespace asterias::sim
