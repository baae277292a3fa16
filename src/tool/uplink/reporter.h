// tool/uplink/reporter.h: while this agent speaks for its site, it keeps the living members in the
// registry as the service agents/SITE, and the dead ones as agents/SITE/dead. They are under
// leases, so a site that falls silent vanishes. Threading: one shard.
#pragma once

#include "service/agent/agent.h"
#include "tool/uplink/uplink.h"

namespace asterias::agent {

class Reporter final : public Uplink {
public:
    // The references outlive this.
    Reporter(Agent& agent, Site& site, std::unique_ptr<Servers> servers);

private:
    port::Task<Result<void>> round() override;
    std::vector<Words> changes(bool renews);
    port::Task<Result<void>> send(std::vector<Words> commands);

    Agent& agent_;
    Site& site_;
    std::map<std::string, uint64_t> sent_;  // by ID, a hash of the last command
    uint64_t version_ = 0;
    Instant look_at_{}, renew_at_{}, unfit_until_{};
};

}  // namespace asterias::agent
