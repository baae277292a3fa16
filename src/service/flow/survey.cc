// Reports the workflow runs that are stuck until an operator acts.
#include "base/text.h"
#include "facet/flow/requests.h"
#include "service/cluster/access.h"
#include "wire/json/json.h"

namespace asterias::node {
namespace {

constexpr uint64_t kStuckRunsNamed = 3;

// The errors of the runs are left out, since they may quote the data of users.
std::string stuck_runs_in(const json::Value& page) {
    const uint64_t count = page["counts"].number("stuck");
    std::string named = join_text(page.array("runs"), ", ", [](const json::Value& run) {
        return run.string("name") + " " + run.string("id");
    });
    if (count > kStuckRunsNamed)
        named += " and " + std::to_string(count - kStuckRunsNamed) + " more";
    return (count == 1
                ? "a compensation has failed, so this run of a flow waits for an operator: "
                : "compensations have failed, so these runs of flows wait for an operator: ") +
           named;
}

port::Task<Result<Findings>> find_stuck_flows(ClusterAccess& access) {
    const flow::Request stuck{.state = flow::State::Stuck, .count = kStuckRunsNamed};
    const kv::Reply reply = CO_TRY(co_await access.ask_facet(flow::command_of(stuck)));
    const json::Value page = json::parse_or_null(reply.text.view());
    std::vector<std::string> names;
    for (const json::Value& run : page.array("runs"))
        names.push_back(run.string("name"));
    if (names.empty()) co_return Findings();
    co_return Findings{{Finding(FindingCode::FlowStuck, stuck_runs_in(page),
                                "Run asterias flow show NAME ID to see the error. Remove its cause "
                                "and run asterias flow retry NAME ID, or undo the step by hand and "
                                "run asterias flow skip NAME ID.")
                            .about(names)}};
}

}  // namespace

Feature flow_feature() {
    return {.facet = kv::Facet::Flows, .find = find_stuck_flows, .find_spreads = all_in_groups};
}

}  // namespace asterias::node
