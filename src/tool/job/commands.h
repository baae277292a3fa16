// tool/job/commands.h: asterias run, ps, logs, kill and cron.
#pragma once

#include "client/access.h"
#include "facet/job/spec.h"
#include "wire/json/json.h"

namespace asterias::app {

struct JobOptions {
    std::string op;  // run | ps | logs | kill | cron add | cron list | cron remove
    AccessOptions access;
    std::string name, schedule, prefix;
    job::Spec spec;
    std::vector<std::string> variables, secrets, inputs;  // unparsed command-line values
    double grace_s = 10;
    std::optional<double> cpus;
    bool detaches = false, follows = false, with_ended = false, is_at_once = false, json = false;
    bool erases = false, is_forced = false;
};
// For `run`, returns the job's exit code, or kFailed if the job has none.
int run_job_command(const JobOptions& options);

// These functions format the JSON documents that JobClient returns.
std::string programs_text(const json::Value& list);
std::string program_text(const json::Value& program);
std::string cron_entries_text(const std::vector<json::Value>& entries);

}  // namespace asterias::app
