// asterias lab, whose experiments are in lab/experiments, and asterias sim.
#include "lab/experiments/lab.h"

#include <cstdio>

#include "app/config/nearest.h"
#include "app/lab/limits.def"
#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/console/text_file.h"
#include "client/console/version.h"
#include "client/operate.h"
#include "proto/cli/command.h"
#include "sim/command.h"
#include "sim/replay/page.h"

namespace asterias::app {
namespace {

struct LabOptions {
    std::string name;  // or empty to list the experiments
    std::string file;  // for `calm`
    std::string members, seed, quorum;
    std::vector<std::string> faults;
    std::string view;
    bool json = false;
};

json::Object json_of_table(const lab::Table& table) {
    const auto json_of_row = [&table](const std::vector<lab::Cell>& row) {
        json::Object fields;
        for (size_t i = 0; i < row.size(); ++i)
            if (row[i].text.empty())
                fields.add(table.columns[i], nullptr);
            else if (row[i].is_number)
                fields.add(table.columns[i], json::Raw{row[i].text});
            else
                fields.add(table.columns[i], row[i].text);
        return fields;
    };
    return json::Object()
        .add("title", table.title)
        .add("rows", json::Array::of(table.rows, json_of_row));
}

json::Object json_of_check(const lab::Check& check) {
    return json::Object()
        .add("run", check.run)
        .add("rule", check.rule)
        .add("promised", check.promised)
        .add("violation", check.violation);
}

json::Object json_of(const lab::Report& report) {
    return json::Object()
        .add("tables", json::Array::of(report.tables, json_of_table))
        .add("notes", json::Array::of(report.notes))
        .add("checks", json::Array::of(report.checks, json_of_check))
        .add("passed", report.passed())
        .add("hash", std::to_string(report.hash));
}

// Escapes the cells, because lines from a user's file may contain terminal control codes.
std::string text_of(const lab::Report& report) {
    lab::Report safe{report.tables, report.notes, report.checks};
    for (lab::Table& table : safe.tables)
        for (auto& row : table.rows)
            for (lab::Cell& cell : row)
                cell.text = shown(cell.text);
    return describe(safe);
}

Result<std::string> read_commands(const std::string& path) {
    if (path.empty())
        return fail(Errc::InvalidArgument,
                    "calm needs a file of Redis commands, or - for standard input");
    return read_text_file(path, kCalmBytesMax, "calm-bytes-max");
}

std::string unknown_experiment(const std::string& name) {
    std::vector<std::string> names;
    for (const lab::Experiment& experiment : lab::experiments())
        names.emplace_back(experiment.name);
    const std::string meant(config::nearest_of(name, {names.begin(), names.end()}));
    return "there is no experiment '" + name + "'. " +
           (meant.empty() ? "" : "Did you mean " + meant + "? ") +
           "The experiments are: " + lab::joined(names, " ");
}

Result<lab::Report> report_of(const LabOptions& options) {
    if (options.name.empty() || options.name == "list") return lab::list_experiments();
    const lab::Experiment* experiment = lab::find_experiment(options.name);
    if (!experiment) return fail(Errc::InvalidArgument, unknown_experiment(options.name));
    lab::Request request{.members = options.members,
                         .seed = options.seed,
                         .faults = lab::joined(options.faults, ","),
                         .quorum = options.quorum,
                         .record = !options.view.empty()};
    if (experiment->name == "calm")
        request.commands = TRY(read_commands(options.file));
    else if (!options.file.empty())
        return fail(Errc::InvalidArgument, "'" + options.file +
                                               "' was not expected: only calm reads a file, "
                                               "and faults are separated by commas");
    return lab::run(*experiment, request);
}

std::string command_of(const LabOptions& options) {
    std::string text = "asterias lab";
    const auto add = [&text](const char* prefix, const std::string& value) {
        if (!value.empty()) text += prefix + value;
    };
    add(" ", options.name);
    add(" ", options.file);
    add(" --members ", options.members);
    add(" --faults ", lab::joined(options.faults, ","));
    add(" --quorum ", options.quorum);
    add(" --seed ", options.seed);
    return text;
}

// Returns kCheckFailed if a protocol has violated one of its guarantees.
int run_lab(const LabOptions& options) {
    const Caller caller{"lab", "", options.json};
    const bool view = !options.view.empty();
    if (const auto fit = view ? replay::check_page_path(options.view) : Result<>(); !fit)
        return caller.fail(kUsage, shown(fit.error().context));
    const auto report = report_of(options);
    if (!report) return caller.fail(kUsage, shown(report.error().context));
    if (view) {
        const auto saved = replay::save_page(
            options.view, {command_of(options), text_of(*report), report->recordings});
        if (!saved) return caller.fail(kFailed, shown(saved.error().context));
    }
    if (options.json)
        print_json(json_of(*report));
    else
        std::fputs(text_of(*report).c_str(), stdout);
    return report->passed() ? kDone : kCheckFailed;
}

}  // namespace

void declare_lab(cli::Command& command) {
    auto& given = command.state<LabOptions>();
    command.option("name", given.name, "Name of the experiment; by default, all are listed");
    command.option("file", given.file,
                   "File with Redis commands for the experiment calm, or - for standard input");
    const auto add = [&](const char* name, auto& variable, const char* type, const char* help) {
        command.option(name, variable, help).type(type).needs("name");
    };
    add("--members", given.members, "N", "Number of members");
    add("--faults", given.faults, "TEXT",
        "crash, cut, churn, loss, duplicate, reorder, all or none, separated by commas; each can "
        "have a share, as in crash=30%");
    add("--quorum", given.quorum, "N,R,W",
        "Replicas, read quorum and write quorum of the ring; by default, 3,2,2");
    add("--seed", given.seed, "N",
        "Seed of the run; the same seed gives the same run; by default, 1");
    add("--view", given.view, "FILE.html", "Write an HTML page that replays the run");
    command.json(given.json);
    command.footer =
        "Exit code 4 if a protocol breaks a rule that it promises under these faults.\n"
        "Examples:\n  asterias lab compare\n  asterias lab 2pc --faults crash --view run.html\n"
        "  asterias lab chord --members 10000 --faults crash=30%,loss";
    command.run = [&] { return run_lab(given); };
}

// Passes the arguments on unparsed, because the standalone simulator has the same options.
void declare_sim(cli::Command& command) {
    command.run_unparsed = [](const cli::Words& words) {
        return sim::run_command(program_invocation_name + std::string(" sim"), words);
    };
}

}  // namespace asterias::app
