// SCRIPT KILL and FUNCTION KILL name no key, and the script may run in any keyspace or partition.
// So every group is asked.
#include "service/router/router.h"
#include "wire/errors/kinds.h"

namespace asterias::router {
namespace {

// The first OK is the reply. Otherwise a group that could not be asked outweighs NOTBUSY.
struct Killing {
    execute::Completion done;
    size_t unanswered = 0;
    std::optional<execute::Outcome> worst{};

    void take(execute::Outcome outcome) {
        --unanswered;
        if (!done) return;
        const bool has_killed = outcome.reply.kind != kv::Reply::Kind::Error;
        if (!worst || has_killed || errors::is(worst->reply, errors::NotBusy))
            worst = std::move(outcome);
        if (has_killed || unanswered == 0) std::exchange(done, nullptr)(std::move(*worst));
    }
};

}  // namespace

void Router::kill_scripts(execute::Request request, execute::Completion done) {
    const auto killing = std::make_shared<Killing>(std::move(done));
    for (const Partition& holder : holders_) {
        if (holder.mode == dial::Mode::Ap || !groups_.contains(holder.group)) continue;
        ++killing->unanswered;
        request.command.keyspace = holder.id;
        execute_in(holder.group, request,
                   [killing](execute::Outcome outcome) { killing->take(std::move(outcome)); });
    }
    if (killing->unanswered == 0) fail_later(std::move(killing->done), execute::kClusterDown);
}

}  // namespace asterias::router
