#include "tool/job/commands.h"

#include <cmath>
#include <cstdio>
#include <cstdlib>
#include <filesystem>

#include <fmt/format.h>

#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/console/text_file.h"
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
    if (options.cpus) {
        const double millicpus = std::round(*options.cpus * 1000);
        const bool fits = millicpus >= job::kMillicpusLeast && millicpus <= job::kMillicpusMost;
        if (!fits) return fail(Errc::InvalidArgument, "--cpus takes a number from 0.01 to 1024");
        spec.millicpus = static_cast<uint64_t>(millicpus);
    }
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

using Rows = std::vector<std::vector<std::string>>;

constexpr size_t kCommandColumns = 60;

std::string or_dash(const std::string& text) { return text.empty() ? "-" : shown(text); }

std::string end_text(const json::Value& ended) {
    const std::string code = ended.string("exit_code"), reason = ended.string("reason");
    if (code.empty()) return or_dash(reason);
    return "exit code " + code + (reason.empty() ? "" : ": " + shown(reason));
}

std::string misses_text(const json::Value& entry) {
    std::string text;
    for (const json::Value& miss : entry["cron"].array("misses"))
        text += entry.string("name") + " has missed " + count_text(miss.number("count"), "tick") +
                (miss.number("count") > 1 ? " from " : " at ") + utc_text(miss.number("first_ms")) +
                ": " + shown(miss.string("reason")) + "\n";
    return text;
}

std::string trouble_text(const json::Value& program) {
    const std::string trouble = program.string("trouble"), reason = program.string("reason");
    if (trouble.empty() && (reason.empty() || program.string("state") == "ended")) return {};
    return program.string("name") + " " + shown(trouble.empty() ? "waits: " + reason : trouble) +
           "\n";
}

std::vector<std::string> program_row(const json::Value& program) {
    size_t placed = 0;
    uint64_t restarts = 0;
    std::string nodes;
    for (const json::Value& copy : program.array("copies")) {
        restarts += copy.number("restarts");
        if (copy.string("state") == "waiting" || copy.string("state") == "ended") continue;
        nodes += (placed++ == 0 ? "" : ",") + copy.string("node");
    }
    const size_t wanted = program["cron"].has("schedule") ? 1 : program.array("copies").size();
    const std::string code = program.string("exit_code");
    return {program.string("name"),
            program.string("state") + (code.empty() ? "" : " (" + code + ")"),
            std::to_string(placed) + "/" + std::to_string(wanted),
            cut(or_dash(nodes), 20),
            std::to_string(restarts),
            cut(shown(program.string("command")), kCommandColumns)};
}

}  // namespace

int run_job_command(const JobOptions& options) {
    const Caller caller{options.op.c_str(), "--node", options.json};
    auto spec = TRY_USAGE(caller, spec_of(options));
    auto client = TRY_OR_EXIT(JobClient::make(options.access, caller));
    JobCommand command(options, caller, client);
    const Code code = options.op == "run"         ? command.run(std::move(spec))
                      : options.op == "ps"        ? command.list()
                      : options.op == "logs"      ? command.logs()
                      : options.op == "cron add"  ? command.add_entry(std::move(spec))
                      : options.op == "cron list" ? command.list_entries()
                                                  : command.kill();
    return code ? *code : code.error();
}

// Formats jobs, their copies and cron entries as readable text.

std::string programs_text(const json::Value& list) {
    Rows programs{{"name", "state", "copies", "nodes", "restarts", "command"}};
    std::string troubles;
    for (const json::Value& program : list.array("programs")) {
        programs.push_back(program_row(program));
        troubles += trouble_text(program);
    }
    Rows nodes{{"node", "state", "copies", "memory"}};
    for (const json::Value& node : list.array("nodes"))
        nodes.push_back({node.string("node"), node.string("state"),
                         node.string("copies") + " of " + node.string("copies_max"),
                         size_text(node.number("used_bytes")) + " of " +
                             size_text(node.number("memory_bytes"))});
    return (programs.size() > 1 ? table_text(programs) + troubles : "No job is running.\n") +
           (nodes.size() > 1 ? "\n" + table_text(nodes) : "");
}

std::string program_text(const json::Value& program) {
    const auto cpus = static_cast<double>(program.number("millicpus")) / 1000;
    std::string text = program.string("name") + " (" + program.string("state") + ") with " +
                       size_text(program.number("memory_bytes")) +
                       (cpus > 0 ? fmt::format(" and {} CPU{}", cpus, cpus == 1 ? "" : "s") : "") +
                       " for each copy: " + shown(program.string("command")) + "\n";
    if (program.boolean("refused"))
        text += "It cannot run: " + shown(program.string("reason")) + "\n";
    Rows copies{{"copy", "state", "node", "address", "since", "restarts", "last end"}};
    for (const json::Value& copy : program.array("copies")) {
        const auto ports = copy.array("ports");
        copies.push_back(
            {copy.string("copy"), copy.string("state"), or_dash(copy.string("node")),
             ports.empty() ? "-" : shown(copy.string("host")) + ":" + ports[0].text.str(),
             utc_text(copy.number("since_ms")), copy.string("restarts"), end_text(copy)});
    }
    if (copies.size() > 1) text += table_text(copies);
    return text + trouble_text(program) + misses_text(program);
}

std::string cron_entries_text(const std::vector<json::Value>& entries) {
    if (entries.empty()) return "There is no cron entry.\n";
    Rows rows{{"name", "schedule", "next", "missed", "last run", "command"}};
    std::string misses;
    for (const json::Value& entry : entries) {
        const json::Value& cron = entry["cron"];
        const auto runs = entry.array("copies");
        const std::string state = runs.empty() ? "-" : runs.back().string("state");
        const uint64_t next_ms = cron.number("next_ms");
        rows.push_back({entry.string("name"), shown(cron.string("schedule")),
                        next_ms == job::kNeverMs ? "-" : utc_text(next_ms), cron.string("missed"),
                        state == "ended" ? cut(end_text(runs.back()), 30) : state,
                        cut(shown(entry.string("command")), kCommandColumns)});
        misses += misses_text(entry);
    }
    return table_text(rows) + misses;
}

}  // namespace asterias::app
