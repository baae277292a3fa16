#include "service/cluster/health/jobs/programs.h"

#include "facet/job/requests.h"
#include "wire/json/json.h"

namespace asterias::node {
namespace {

// The copies of PostgreSQL are the programs sql/SERVER/NODE.
const char* way_for(const std::string& program) {
    return program.starts_with("sql/")
               ? ". To give a PostgreSQL server more --disk or --memory, run asterias sql set, "
                 "and then asterias sql restart."
               : " or kill the job.";
}

}  // namespace

port::Task<std::vector<admin::Finding>> find_troubled_programs(ClusterAccess& access) {
    constexpr uint64_t kProgramsNamed = 5;
    std::vector<admin::Finding> found;
    const CataloguePtr known = access.catalogue();
    const catalogue::Keyspace* own = known->find(kv::row_of(kv::Facet::Jobs).keyspace);
    if (!own || !access.first().router().known_leader_of(own->group())) co_return found;
    const job::Request troubled{.count = kProgramsNamed, .only_troubled = true};
    const auto outcome = co_await access.ask(own->group(), job::command_of(troubled));
    if (!outcome) co_return found;
    const json::Value page = json::parse_or_null(outcome->reply.text.view());
    for (const json::Value& program : page.array("programs")) {
        const std::string name = program.string("name");
        found.push_back({admin::FindingCode::JobFailing, access.self(), own->group(), own->name,
                         "the job " + name + " " + program.string("trouble"),
                         "Run asterias ps " + name + " and asterias logs " + name +
                             " to see more, and remove the cause" + way_for(name)});
        found.back().names = {name};
    }
    co_return found;
}

}  // namespace asterias::node
