// service/site/link.h: how a node reaches the other site. edge/site implements it.
// Threading: shard 0.
#pragma once

#include "core/site/state.h"
#include "port/task.h"

namespace asterias::site {

class Link {
public:
    virtual ~Link() = default;

    struct SiteCall {
        Contact peer;
        Bytes request;           // an encoded Request, which the link may send several times
        Duration patience;       // for each connection and each silence within a reply
        bool is_urgent = false;  // it does not wait for a free connection
    };
    // Tries the addresses in turn, and begins with the one that worked last. Errors: Unavailable if
    // no node could answer, Cancelled, or the other site's own error.
    virtual port::Task<Result<Bytes>> call(SiteCall call) = 0;
    // Ends the calls in progress, at the latest when their present attempt to connect has ended.
    virtual void interrupt() = 0;
    // The same, and takes no further call.
    virtual void close() = 0;
};

}  // namespace asterias::site
