// Measures the stored scripts and libraries.
#include "facet/script/use.h"
#include "service/cluster/access.h"

namespace asterias::node {
namespace {

// The leader reads the entry of each library, so the result is cached.
constexpr Duration kScriptUseKept = seconds(10);

port::Task<Result<Findings>> measure_scripts(ClusterAccess& access) {
    Findings found;
    const GroupId group = CO_TRY(access.group_named("default"));
    if (!access.knows_leader_of(group)) co_return found;
    const auto outcome = co_await access.ask(group, kv::ask_for_script_use());
    if (const auto use = outcome ? kv::answer_in<kv::ScriptUse>(outcome->reply) : std::nullopt) {
        found.valid_for = kScriptUseKept;
        found.uses = {{"stored-scripts-bytes-max", use->scripts_bytes},
                      {"libraries-max", use->libraries},
                      {"libraries-bytes-max", use->libraries_bytes}};
    }
    co_return found;
}

}  // namespace

// Scripts have no facet, because they are stored in the ordinary keyspace `default`.
Feature script_feature() {
    return {.facet = kv::Facet::None, .find = measure_scripts, .find_spreads = all_in_groups};
}

}  // namespace asterias::node
