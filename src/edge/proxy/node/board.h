// edge/proxy/node/board.h: what the proxies of all shards of a node share, and what they report.
// Threading: any shard.
#pragma once

#include <set>

#include "edge/proxy/node/cache.h"
#include "edge/proxy/node/service.h"
#include "wire/admin/findings.h"

namespace asterias::names {
class View;
}

namespace asterias::edge_proxy {

class Board {
public:
    Board(Registry& registry, size_t cache_bytes_max);

    // The state lasts as long as a shard holds it.
    std::shared_ptr<Service> service(const std::string& name);
    // A rate limit that this node counts by itself. Returns how long the caller has to wait.
    Duration take_alone(const std::string& key, const route::Limit& limit, Instant now);
    // Keeps a trouble for `why`, or forgets it if `what` is empty.
    void note(admin::FindingCode code, std::string what, std::string next = {});
    // The same for a trouble that is reported for a minute.
    void note_passing(admin::FindingCode code, std::string what, std::string next, Instant now);

    // The reply to PROXY.STATS. An empty name stands for all services.
    std::string stats(std::string_view name, Instant now);
    // `view` belongs to the calling shard.
    std::vector<admin::Finding> findings(NodeId self, const names::View& view, Instant now);

    Cache cache;
    Gauge& connections;
    Counter &unrouted, &limited, &cache_hits, &cache_misses;

private:
    struct Note {
        std::string what, next;
        Instant until;
    };
    std::vector<std::shared_ptr<Service>> services();

    Registry& registry_;
    std::mutex mutex_;
    std::map<std::string, std::weak_ptr<Service>> services_;
    std::set<std::string> labelled_;           // the services with metrics of their own
    std::map<std::string, Instant> whole_at_;  // by the key of a rate limit
    std::string swept_;                        // the key at which its cleanup goes on
    std::map<admin::FindingCode, Note> notes_;
};

}  // namespace asterias::edge_proxy
