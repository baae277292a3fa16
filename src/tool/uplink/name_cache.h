// tool/uplink/name_cache.h: the DNS port of an agent. It answers as that of a node does, from a
// copy of the names that follows the servers and is kept on disk. While the servers are away, the
// copy stays as it was. Threading: one shard.
#pragma once

#include "edge/dns/door.h"
#include "service/agent/agent.h"
#include "service/names/view.h"
#include "tool/uplink/uplink.h"

namespace asterias::agent {

class NameCache final : public Uplink {
public:
    // `agent` outlives this.
    NameCache(Agent& agent, std::unique_ptr<Servers> servers, edge_dns::Options options);
    // Reads the copy from the disk, and listens.
    port::Task<Result<void>> start();
    port::Task<> close() override;

private:
    port::Task<Result<void>> round() override;
    port::Task<Result<resp::Value>> ask(Words command);
    port::Task<Result<void>> follow_instances();
    port::Task<Result<void>> follow_links();
    void apply(const Bytes& entry);
    port::Task<Result<void>> save();

    Agent& agent_;
    names::Copy copy_{.state = names::Copy::State::Missing};
    const std::unique_ptr<edge::Door> door_;
    std::string cursor_;
    uint64_t saved_revision_ = 0;
    Instant links_at_{}, save_at_{};
};

}  // namespace asterias::agent
