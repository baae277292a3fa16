// edge/s3/request_ids.h: the IDs by which a client's error is found in the log of a node.
// Threading: one shard.
#pragma once

#include "edge/shared/context.h"
#include "edge/web/exchange.h"
#include "proto/s3/fault.h"

namespace asterias::edge_s3 {

class RequestIds {
public:
    explicit RequestIds(const edge::Context& gateway);

    // Returns a new ID, and adds it and host() to the headers of the response.
    std::string assign(edge_web::Exchange& exchange);
    // Names the node, whose log has the requests that failed.
    const std::string& host() const { return host_; }
    // Logs a failure of the cluster as a warning, at most once a second. All other faults are
    // logged at the debug level.
    void log(const std::string& id, const http::Head& head, const s3::Fault& fault);

private:
    const edge::Context& gateway_;
    const std::string host_;
    uint64_t next_;
    std::optional<Instant> warned_at_;
};

}  // namespace asterias::edge_s3
