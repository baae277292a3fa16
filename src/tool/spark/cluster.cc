// asterias spark up and down.
#include <algorithm>
#include <cstdio>
#include <set>

#include "base/text.h"
#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "client/login.h"
#include "tool/spark/site.h"
#include "tool/spark/spark.h"

namespace asterias::spark {
namespace {

constexpr uint64_t kMasterBytes = 640 * job::kMebibyte;
constexpr Duration kStartTimeout = seconds(300), kStopTimeout = seconds(120);

std::string masters_among(const std::vector<port::Address>& nodes, uint16_t port) {
    std::set<std::string> places;
    for (port::Address node : nodes) {
        node.port = port;
        places.insert(node.describe());
    }
    return join_text(places, ",");
}

size_t copies_in_state(const json::Value& program, std::string_view state) {
    return std::ranges::count(program.array("copies"), state,
                              [](const json::Value& copy) { return copy.string("state"); });
}

bool has_failed(const json::Value& program) {
    return program.string("state") == "ended" ||
           std::ranges::any_of(program.array("copies"), [](const json::Value& copy) {
               return copy.number("restarts") > 1 && copy.string("state") != "listening";
           });
}

SparkOutcome<size_t> stop_all(Site& site) {
    const json::Value all = TRY(site.jobs().list(kPrograms, false));
    std::vector<std::string> own;  // users may have named further jobs with this prefix
    for (const json::Value& program : all.array("programs"))
        if (const std::string name = program.string("name");
            name == kMaster || name == kWorker || name.starts_with(kPrograms + "driver/"))
            own.push_back(name);
    for (const std::string& name : own)
        TRY(site.jobs().kill(name));
    for (const std::string& name : own)
        TRY(site.jobs().wait_until(name, kStopTimeout, [](const json::Value&) { return false; }));
    return own.size();
}

SparkOutcome<void> start_workers(Site& site, const Pass& pass, const Options& options) {
    job::Spec worker = program_of("worker", pass, options.memory_bytes);
    worker.command.push_back(std::to_string(options.memory_bytes / job::kMebibyte));
    worker.command.push_back(std::to_string(options.cores));
    worker.demand.copies = std::max<uint64_t>(options.workers, 1);
    worker.demand.on_every_node = options.workers == 0;
    worker.demand.restarts = worker.has_directory = true;
    worker.ports = 1;
    // Executors access files over TLS, and inherit the worker's trusted CA certificates.
    if (const auto login = app::profile_of_login(site.nodes().front().describe()))
        worker.environment.push_back({"ASTERIAS_AUTHORITY", login->authority});
    return site.jobs().start(kWorker, std::move(worker));
}

// A worker listens only after it has found the master. Returns the number of workers.
SparkOutcome<size_t> await_workers(Site& site) {
    const auto is_ready = [](const json::Value& workers) {
        const size_t listening = copies_in_state(workers, "listening");
        return listening > 0 && listening == workers.array("copies").size();
    };
    std::string failed;
    const auto is_settled = [&](const json::Value& workers) {
        if (is_ready(workers)) return true;
        const auto master = site.jobs().show(kMaster);
        if (has_failed(workers)) failed = kWorker;
        if (master && has_failed(*master)) failed = kMaster;
        return !failed.empty();
    };
    const json::Value workers = TRY(site.jobs().wait_until(kWorker, kStartTimeout, is_settled));
    if (is_ready(workers)) return workers.array("copies").size();
    if (failed.empty()) failed = kWorker;
    std::string output;
    const auto keep = [&output](uint64_t, bool, std::string_view bytes) { output += bytes; };
    const json::Value program = TRY(site.jobs().follow(failed, {.waits = false, .take = keep}));
    output.erase(0, output.size() > 2000 ? output.find('\n', output.size() - 2000) + 1 : 0);
    std::string reason = program.string("reason");
    for (const json::Value& copy : program.array("copies"))
        if (reason.empty()) reason = copy.string("reason");
    return site.fail(app::kFailed, failed + " does not start: " + reason + "\n" + output);
}

SparkOutcome<void> up(const Options& options) {
    Site site = TRY(Site::enter(options.access, {"spark up", "--node", options.json}));
    if (TRY(site.is_running(kMaster)) || TRY(site.is_running(kWorker)))
        return site.fail(app::kCheckFailed,
                         "Spark is already up; to change it, run asterias spark down first");
    const std::string home = TRY(site.find_home(options.home));
    const Pass pass = TRY(site.write_pass(home, masters_among(site.nodes(), options.port)));
    job::Spec master = program_of("master", pass, kMasterBytes);
    master.demand.restarts = true;
    TRY(site.jobs().start(kMaster, std::move(master)));
    const auto started = start_workers(site, pass, options);
    const auto workers = started ? await_workers(site) : std::unexpected(started.error());
    if (!workers) {
        for (const std::string& name : {kWorker, kMaster})
            if (site.jobs().kill(name, true))
                std::ignore = site.jobs().wait_until(name, kStopTimeout,
                                                     [](const json::Value&) { return false; });
        return std::unexpected(workers.error());
    }
    if (options.json)
        app::print_json(json::Object().add("workers", *workers).add("home", home));
    else
        std::printf("Spark is up with %s. Run a job with: asterias spark submit SCRIPT.py\n",
                    app::count_text(*workers, "worker").c_str());
    return {};
}

SparkOutcome<void> down(const Options& options) {
    Site site = TRY(Site::enter(options.access, {"spark down", "--node", options.json}));
    const size_t stopped = TRY(stop_all(site));
    if (options.json)
        app::print_json(json::Object().add("stopped", stopped));
    else
        std::printf("Stopped %s of Spark.\n", app::count_text(stopped, "program").c_str());
    return {};
}

int exit_code_for(const SparkOutcome<void>& done) { return done ? app::kDone : done.error(); }

}  // namespace

int run_up(const Options& options) { return exit_code_for(up(options)); }
int run_down(const Options& options) { return exit_code_for(down(options)); }

}  // namespace asterias::spark
