// service/site/steps.h: does the work of each phase (core/site/phase.h) while this node leads
// `system`. Any step may be cut short, and the next leader repeats it. Threading: shard 0.
#pragma once

#include "core/site/roles.h"
#include "service/site/peer.h"
#include "service/standby/mirror.h"
#include "service/stream/local_source.h"

namespace asterias::site {

class Steps {
public:
    // The references outlive this object.
    struct StepsParts {
        node::ClusterAccess& access;
        stream::LocalSource& stream;
        standby::Mirror& mirror;
        Peer& peer;
        std::function<bool()> leads;
        Log log;
    };
    explicit Steps(StepsParts parts) : parts_(std::move(parts)) {}

    // Tries the work of the present phase once, and records its end. A standby follows its primary
    // until its phase changes. Returns false if there is nothing to do but wait.
    port::Task<bool> take();
    // Why the last try of the present phase has failed, or empty.
    std::string obstacle() const;

private:
    port::Task<Result<Finished>> work(Role role);
    port::Task<Result<Finished>> open_late_copies();
    port::Task<Result<Finished>> quiesce();
    port::Task<Result<Finished>> hand_over();
    port::Task<Result<Finished>> reopen();
    port::Task<Result<Finished>> promote(bool is_forced);

    const StepsParts parts_;
    Role present_;
    Instant since_{};
    std::string obstacle_;
};

}  // namespace asterias::site
