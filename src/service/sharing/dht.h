// service/sharing/dht.h: the agent's part in the distributed hash table (DHT). Its commands are
//   put KEY VALUE LIFE_MS     and     get KEY
// Threading: one shard.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>

#include "base/ascii.h"
#include "base/result.h"
#include "core/dht/kademlia.h"
#include "service/agent/part.h"
#include "service/sharing/limits.def"

namespace asterias::sharing {

// Numbers in the commands of the agent's socket.

inline Result<uint64_t> number_of(const std::string& name, std::string_view text, uint64_t most) {
    if (const auto number = to_number(text); number && *number <= most) return *number;
    return fail(Errc::InvalidArgument, name + " is a number from 0 to " + std::to_string(most));
}

class Dht final : public agent::Part {
public:
    // The callback may run before the call returns, and never runs after close().
    using Done = std::function<void(const dht::DhtOutcome&)>;

    explicit Dht(agent::Host& host);

    void provide(uint64_t position, dht::Holding holding, Done done);
    void find_providers(uint64_t position, Done done);

    void on_datagram(NodeId from, const Bytes& payload) override;
    void on_member(const agent::Member& member) override;
    void tick() override;

private:
    Result<> admit(const std::string& key) const;
    Result<> put(const agent::Words& arguments, const agent::Reply& reply);
    Result<> get(const std::string& key, const agent::Reply& reply);
    void await(dht::OperationId id, Done done);
    void flush();

    agent::Host& host_;
    dht::Kademlia core_;
    std::map<dht::OperationId, Done> waiting_;
    Instant ticked_;
    Counter& sent_bytes_;
    Gauge& keys_;
};

}  // namespace asterias::sharing
