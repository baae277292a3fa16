#include "service/cluster/health/flows.h"

#include "facet/flow/requests.h"
#include "wire/json/json.h"

namespace asterias::node {
namespace {

constexpr uint64_t kStuckRunsNamed = 3;

// Errors are left out, since they may quote the data of users.
std::string stuck_runs_in(const json::Value& page) {
    const uint64_t count = page["counts"].number("stuck");
    std::string named;
    for (const json::Value& run : page.array("runs"))
        named += (named.empty() ? "" : ", ") + run.string("name") + " " + run.string("id");
    if (count > kStuckRunsNamed)
        named += " and " + std::to_string(count - kStuckRunsNamed) + " more";
    return (count == 1
                ? "a compensation has failed, so this run of a flow waits for an operator: "
                : "compensations have failed, so these runs of flows wait for an operator: ") +
           named;
}

}  // namespace

port::Task<std::vector<admin::Finding>> find_stuck_flows(ClusterAccess& access) {
    std::vector<admin::Finding> found;
    const CataloguePtr known = access.catalogue();
    const catalogue::Keyspace* own = known->find(kv::row_of(kv::Facet::Flows).keyspace);
    if (!own || !access.first().router().known_leader_of(own->group())) co_return found;
    const flow::Request stuck{.state = flow::State::Stuck, .count = kStuckRunsNamed};
    const auto outcome = co_await access.ask(own->group(), flow::command_of(stuck));
    if (!outcome) co_return found;
    const json::Value page = json::parse_or_null(outcome->reply.text.view());
    if (!page.array("runs").empty())
        found.push_back(
            {admin::FindingCode::FlowStuck, access.self(), own->group(), own->name,
             stuck_runs_in(page),
             "Run asterias flow show NAME ID to see the error. Remove its cause and run "
             "asterias flow retry NAME ID, or undo the step by hand and run asterias "
             "flow skip NAME ID."});
    for (admin::Finding& finding : found) {
        finding.names.emplace();
        for (const json::Value& run : page.array("runs"))
            finding.names->push_back(run.string("name"));
    }
    co_return found;
}

}  // namespace asterias::node
