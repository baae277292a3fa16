#include "tool/job/commands.h"

#include <cstdio>
#include <cstdlib>
#include <filesystem>

#include "client/console/json_output.h"
#include "client/console/private_file.h"
#include "client/console/version.h"
#include "facet/job/schedule.h"
#include "tool/job/client.h"
#include "wire/json/document.h"

namespace asterias::app {
namespace {

using Code = JobClient::JobOutcome<int>;

constexpr Duration kPlacementWait = seconds(6);
constexpr Duration kEndWait = seconds(2 * job::kGraceSecondsMax);

// Parses NAME=VALUE. A bare NAME takes its value from this command's environment.
Result<job::Variable> variable_of(const std::string& text, bool is_secret) {
    const size_t equals = text.find('=');
    if (equals != text.npos && is_secret)
        return fail(Errc::InvalidArgument,
                    "--secret takes only the name of a variable of this shell, since other users "
                    "of this machine can see a command line");
    if (equals != text.npos) return job::Variable{text.substr(0, equals), text.substr(equals + 1)};
    const char* value = std::getenv(text.c_str());  // NOLINT(concurrency-mt-unsafe): one thread
    if (!value) return fail(Errc::InvalidArgument, "the variable " + text + " is not set here");
    return job::Variable{text, value};
}

Result<job::Spec> spec_of(const JobOptions& options) {
    job::Spec spec = options.spec;
    spec.grace_ms = static_cast<uint64_t>(options.grace_s * 1000);
    for (const std::string& text : options.variables)
        spec.environment.push_back(TRY(variable_of(text, false)));
    for (const std::string& text : options.secrets)
        spec.secrets.push_back(TRY(variable_of(text, true)));
    for (const std::string& path : options.inputs) {
        const std::string content = TRY(read_input(path == "-" ? "./-" : path, job::kSpecBytesMax));
        spec.inputs.push_back({std::filesystem::path(path).filename(), Bytes::copy(content)});
    }
    if (options.op == "cron add") TRY(job::read_schedule(options.schedule));
    return spec;
}

class JobCommand {
public:
    JobCommand(const JobOptions& options, const Caller& caller, JobClient& client)
        : options_(options), caller_(caller), client_(client), name_(options.name) {}

    Code run(job::Spec spec) {
        if (name_.empty()) name_ = JobClient::name_for(spec.command[0]);
        const bool detaches = options_.detaches || spec.demand.restarts;
        spec.is_followed = !detaches;
        const bool has_copies = spec.demand.copies > 1 || spec.demand.on_every_node;
        TRY(client_.start(name_, std::move(spec)));
        if (detaches) return report_start();
        const json::Value program =
            TRY(follow({.confirms = true, .passes_signals = true, .names_copies = has_copies}));
        const std::string reason = program.string("reason");
        if (program["exit_code"].kind != json::Value::Kind::Number)
            return caller_.fail(program.boolean("refused") ? kRefused : kFailed,
                                name_ + " did not run to its end: " + reason);
        if (!reason.empty()) caller_.tell(name_ + " has ended: " + reason);
        if (options_.json) print(program, "");
        return static_cast<int>(program.number("exit_code"));
    }

    Code list() {
        if (!name_.empty()) {
            const json::Value program = TRY(existing());
            return print(program, program_text(program));
        }
        const json::Value all = TRY(client_.list(options_.prefix, options_.with_ended));
        return print(all, programs_text(all));
    }

    Code logs() {
        const bool has_copies = TRY(existing()).array("copies").size() > 1;
        TRY(follow({.waits = options_.follows, .names_copies = has_copies}));
        return kDone;
    }

    // A job's directories may remain after its record is gone, so erasing needs no record.
    Code kill() {
        const json::Value before = TRY(options_.erases ? client_.show(name_) : existing());
        if (before.has("state") && !before["cron"].has("schedule") && options_.op == "cron remove")
            return caller_.fail(kCheckFailed, name_ + " is no cron entry; use asterias kill");
        const bool was_running = TRY(client_.kill(name_, options_.is_at_once));
        const json::Value program = TRY(client_.wait_until(
            name_, kEndWait, [](auto& now) { return now.string("state") != "stopping"; }));
        if (options_.erases) {
            TRY(client_.erase(name_));
            if (!options_.json) return print({}, "The directories of " + name_ + " are deleted.\n");
            print_json(json::Object().add("name", name_).add("erased", true));
            return kDone;
        }
        return print(program, name_ + (was_running ? " has ended.\n" : " had ended already.\n"));
    }

    Code add_entry(job::Spec spec) {
        TRY(client_.schedule(name_, options_.schedule, std::move(spec)));
        const json::Value entry = TRY(existing());
        return print(entry, cron_entries_text({entry}));
    }

    Code list_entries() {
        std::vector<json::Value> entries =
            TRY(client_.list(options_.prefix, false))["programs"].items;
        std::erase_if(entries, [](auto& one) { return !one["cron"].has("schedule"); });
        if (!options_.json) return print({}, cron_entries_text(entries));
        json::Array all;
        for (const json::Value& entry : entries)
            all.add(json::Raw{json::document_of(entry)});
        print_json(json::Object().add("entries", all));
        return kDone;
    }

private:
    JobClient::JobOutcome<json::Value> existing() {
        json::Value program = TRY(client_.show(name_));
        if (program.has("state")) return program;
        return std::unexpected(caller_.fail(
            kCheckFailed, "there is no job " + name_ + "; asterias ps --all lists them"));
    }

    JobClient::JobOutcome<json::Value> follow(JobClient::Following how) {
        if (options_.json)
            how.take = [](uint64_t copy, bool is_error, std::string_view bytes) {
                print_json(json::Object()
                               .add("copy", copy)
                               .merge(bytes_field(is_error ? "stderr" : "stdout", bytes)));
                std::fflush(stdout);
            };
        return client_.follow(name_, how);
    }

    // The first job of a cluster is refused only after all nodes have answered.
    Code report_start() {
        const auto until = std::chrono::steady_clock::now() + kPlacementWait;
        const json::Value program = TRY(client_.wait_until(name_, kEndWait, [&](auto& now) {
            return now.string("state") != "waiting" ||
                   now.string("reason").starts_with("no node has room") ||
                   std::chrono::steady_clock::now() >= until;
        }));
        const std::string reason = program.string("reason");
        if (program.boolean("refused"))
            return caller_.fail(kRefused, "the job cannot run: " + reason);
        if (program.string("state") == "waiting" && !reason.empty())
            caller_.tell(name_ + " waits: " + reason);
        return print(program, name_ + "\n");
    }

    int print(const json::Value& document, const std::string& text) const {
        std::fputs((options_.json ? json::document_of(document) + "\n" : text).c_str(), stdout);
        return kDone;
    }

    const JobOptions& options_;
    const Caller& caller_;
    JobClient& client_;
    std::string name_;
};

}  // namespace

int run_job_command(const JobOptions& options) {
    const Caller caller{options.op.c_str(), "--node", options.json};
    auto spec = spec_of(options);
    if (!spec) return caller.fail(kUsage, spec.error().context);
    auto client = JobClient::make(options.access, caller);
    if (!client) return client.error();
    JobCommand command(options, caller, *client);
    const Code code = options.op == "run"         ? command.run(std::move(*spec))
                      : options.op == "ps"        ? command.list()
                      : options.op == "logs"      ? command.logs()
                      : options.op == "cron add"  ? command.add_entry(std::move(*spec))
                      : options.op == "cron list" ? command.list_entries()
                                                  : command.kill();
    return code ? *code : code.error();
}

}  // namespace asterias::app
