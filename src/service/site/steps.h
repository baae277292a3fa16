// service/site/steps.h: does the work of each phase (core/site/phase.h) while this node leads
// `system`. Any step may be cut short, and the next leader repeats it. Threading: shard 0.
#pragma once

#include "core/site/roles.h"
#include "core/site/state.h"
#include "service/cluster/access.h"
#include "service/site/peer.h"
#include "service/standby/mirror.h"
#include "service/stream/local_source.h"

namespace asterias::site {

// Changes the state of this site in the catalogue. Threading: shard 0.

using Edit = std::function<Result<State>(State)>;

// Applies `edit` to the newest state, possibly several times, and returns the stored state. The
// same change turns the stream for the standby on or off. `access` outlives the task.
// Errors: those of `edit` and of ClusterAccess::change_catalogue().
port::Task<Result<State>> change_state(node::ClusterAccess& access, Edit edit);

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
