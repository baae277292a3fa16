// Reports the jobs that fail.
#include "facet/job/requests.h"
#include "service/cluster/access.h"
#include "wire/json/json.h"

namespace asterias::node {
namespace {

constexpr uint64_t kJobsNamed = 5;

// PostgreSQL replicas run as jobs named sql/SERVER/NODE.
const char* advice_for(const std::string& job) {
    return job.starts_with("sql/")
               ? ". To give a PostgreSQL server more --disk or --memory, run asterias sql set, "
                 "and then asterias sql restart."
               : " or kill the job.";
}

port::Task<Result<Findings>> find_failing_jobs(ClusterAccess& access) {
    const job::Request troubled{.count = kJobsNamed, .only_troubled = true};
    const kv::Reply reply = CO_TRY(co_await access.ask_facet(job::command_of(troubled)));
    const json::Value page = json::parse_or_null(reply.text.view());
    Findings found;
    if (page.has("unfinished")) found.uses["job-programs-max"] = page.number("unfinished");
    for (const json::Value& program : page.array("programs")) {
        const std::string name = program.string("name");
        found.all.push_back(Finding(FindingCode::JobFailing,
                                    "the job " + name + " " + program.string("trouble"),
                                    "Run asterias ps " + name + " and asterias logs " + name +
                                        " to see more, and remove the cause" + advice_for(name))
                                .about({name}));
    }
    co_return found;
}

}  // namespace

Feature job_feature() {
    return {.facet = kv::Facet::Jobs, .find = find_failing_jobs, .find_spreads = all_in_groups};
}

}  // namespace asterias::node
