// The commands that run Spark as programs of the cluster. Each returns its exit
// code. Threading: one thread.
#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <ranges>
#include <set>

#include "base/text.h"
#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/console/text_file.h"
#include "client/console/version.h"
#include "client/files/files.h"
#include "client/login.h"
#include "client/options.h"
#include "facet/job/spec.h"
#include "runtime/epoll/tls/certificates.h"
#include "tool/job/client.h"
#include "tool/mapreduce/input.h"
#include "tool/mapreduce/job.h"
#include "tool/spark/package.h"
#include "wire/admin/status.h"

namespace asterias::spark {
namespace {

struct Options {
    app::AccessOptions access;
    std::string home;  // of Spark; empty: SPARK_HOME, or the one whose spark-submit is in PATH
    uint64_t memory_bytes = uint64_t{2} << 30;  // of a worker or a driver, with its children
    bool json = false;

    // For up.
    uint64_t workers = 0;  // or 0 for one on each node
    uint64_t cores = 0;    // of a worker, or 0 for all of its machine
    uint16_t port = 7077;

    // For submit.
    std::string name;
    std::string master;  // a URL, or empty for the master of `up`
    std::string script;
    std::vector<std::string> arguments, settings, files;
    bool detaches = false, restarts = false;
};

template <typename T>
using SparkOutcome = std::expected<T, int>;

inline const std::string kPrograms = "spark/", kMaster = "spark/master", kWorker = "spark/worker";

// The file that `up` leaves beside the profile. The secret lets its holder run code on the workers,
// so it is not stored where a user of the cluster could read it.
struct Pass {
    std::string secret, home;
    std::string masters;  // HOST:PORT for each node on which the master may run, with commas
};

// A cluster, as the commands of Spark see it. An error is an exit code, and its reason is printed
// already. Threading: one thread.
class Site {
public:
    static SparkOutcome<Site> enter(const app::AccessOptions& access, const app::Caller& caller);

    app::JobClient& jobs() { return jobs_; }
    // The Redis ports of all nodes.
    const std::vector<port::Address>& nodes() const { return nodes_; }
    std::unexpected<int> fail(int code, const std::string& text) const {
        return std::unexpected(caller_.fail(code, text));
    }

    // `given` is the option --home.
    SparkOutcome<std::string> find_home(const std::string& given) const;
    SparkOutcome<bool> is_running(const std::string& name);
    SparkOutcome<Pass> read_pass() const;
    // Keeps the secret of an earlier pass.
    SparkOutcome<Pass> write_pass(std::string home, std::string masters) const;

private:
    Site(app::JobClient jobs, const app::Caller& caller)
        : jobs_(std::move(jobs)), caller_(caller) {}

    app::JobClient jobs_;
    app::Caller caller_;
    std::vector<port::Address> nodes_;
    std::string pass_path_;
};

namespace fs = std::filesystem;

constexpr uint64_t kSparkProcessesMax = 4096;  // Java starts threads for each core
constexpr const char* kHowToInstall =
    "Install Spark 4.1 in the same folder on each node, for example with\n"
    "  micromamba create -p /opt/spark -c conda-forge pyspark=4.1 openjdk=21\n"
    "Then start the nodes with --jobs --jobs-paths /opt/spark, and use --home /opt/spark";

std::string variable(const char* name) {
    const char* value = std::getenv(name);
    return value ? value : "";
}

// The folder above the one in PATH that has spark-submit.
std::string home_by_path() {
    const std::string folders = variable("PATH");
    std::error_code error;
    for (const auto folder : std::views::split(folders, ':')) {
        const fs::path bin{std::string_view(folder)};
        if (fs::exists(bin / "spark-submit", error)) return (bin / "..").string();
    }
    return "";
}

Result<Pass> pass_in(const std::string& path) {
    const json::Value found = json::parse_or_null(TRY(app::read_small_file(path)));
    Pass pass{found.string("secret"), found.string("home"), found.string("masters")};
    if (pass.secret.empty() || pass.home.empty() || pass.masters.empty())
        return fail(Errc::InvalidArgument, path + " is damaged");
    return pass;
}

SparkOutcome<Site> Site::enter(const app::AccessOptions& access, const app::Caller& caller) {
    Site site(TRY(app::JobClient::make(access, caller)), caller);
    const admin::NodeStatus status = TRY(site.jobs_.cluster_status());
    for (const auto& member : status.members)
        if (auto address = port::Address::parse(member.door)) site.nodes_.push_back(*address);
    if (site.nodes_.empty()) site.nodes_.push_back(site.jobs_.doors().present());
    const std::string profile = app::profile_path(access.profile == "none" ? "" : access.profile);
    std::string cluster = status.cluster;
    std::erase_if(cluster, [](unsigned char letter) { return !std::isalnum(letter); });
    const fs::path folder = profile.empty() ? fs::path(variable("HOME")) / ".config/asterias"
                                            : fs::path(profile).parent_path();
    site.pass_path_ = (folder / ("spark-" + cluster)).string();
    return site;
}

// Only the nodes need Spark, so a folder that is named need not exist on this machine.
SparkOutcome<std::string> Site::find_home(const std::string& given) const {
    std::string home = given.empty() ? variable("SPARK_HOME") : given;
    if (home.empty()) home = home_by_path();
    if (home.empty())
        return fail(
            app::kRefused,
            std::string("Spark was found neither by SPARK_HOME nor in PATH. ") + kHowToInstall);
    std::error_code error;
    home = fs::absolute(home, error).lexically_normal().string();
    if (home.size() > 1 && home.ends_with('/')) home.pop_back();
    return home;
}

SparkOutcome<bool> Site::is_running(const std::string& name) {
    const std::string state = TRY(jobs_.show(name)).string("state");
    return !state.empty() && state != "ended";
}

SparkOutcome<Pass> Site::read_pass() const {
    const auto pass = pass_in(pass_path_);
    if (pass) return *pass;
    return fail(app::kRefused, "the secret of this Spark is missing: " + pass.error().context +
                                   ". Copy " + pass_path_ +
                                   " from where asterias spark up ran, or run down and up");
}

SparkOutcome<Pass> Site::write_pass(std::string home, std::string masters) const {
    const auto earlier = pass_in(pass_path_);
    Pass pass{earlier ? earlier->secret : runtime::random_hex(32), std::move(home),
              std::move(masters)};
    const auto text = json::Object()
                          .add("secret", pass.secret)
                          .add("home", pass.home)
                          .add("masters", pass.masters);
    const auto written = app::write_private_file(pass_path_, text.text() + "\n");
    if (!written) return fail(app::kFailed, written.error().context);
    return pass;
}

// A program that runs launch.py with these first arguments. An empty secret turns no login on.
job::Spec program_of(const std::string& role, const Pass& pass, uint64_t memory_bytes) {
    job::Spec spec{.command = {"sh", ".start.sh", role, pass.home, pass.masters},
                   .demand = {.memory_bytes = memory_bytes},
                   .processes = kSparkProcessesMax,
                   .has_network = true};
    if (pass.home != "/usr" && !pass.home.starts_with("/usr/")) spec.demand.paths = {pass.home};
    if (!pass.secret.empty()) spec.secrets.push_back({"ASTERIAS_SPARK_SECRET", pass.secret});
    for (const auto& [name, text] : package())
        spec.inputs.push_back(
            {(name.ends_with(".py") ? ".asterias-" : ".") + name, Bytes::literal(text)});
    return spec;
}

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

void add_words(job::Spec& spec, const std::vector<std::string>& words) {
    spec.command.insert(spec.command.end(), words.begin(), words.end());
}

// Adds a local file to the job, and returns its name in the driver's folder.
SparkOutcome<std::string> add_input(const Site& site, job::Spec& spec, const std::string& path) {
    const auto content = app::read_input(path, job::kSpecBytesMax);
    if (!content) return site.fail(app::kUsage, content.error().context);
    if (content->size() > job::kSpecBytesMax)
        return site.fail(app::kUsage, path +
                                          " is larger than 8 MiB (job-description-bytes-max); "
                                          "put it into a bucket with asterias file put");
    std::string name = std::filesystem::path(path).filename().string();
    if (name.find_first_of(",#") != name.npos)
        return site.fail(app::kUsage, "Spark takes no file whose name has , or #: " + name);
    spec.inputs.push_back({name, Bytes::copy(*content)});
    return name;
}

// The driver and its tasks act as the user of this command.
SparkOutcome<void> add_login(const Site& site, job::Spec& spec) {
    const std::string nodes = join_text(site.nodes(), ",", &port::Address::describe);
    const auto login = app::profile_of_login(nodes);
    if (!login) return site.fail(app::kUsage, login.error().context);
    if (!login->tls_cert.empty())
        return site.fail(app::kUsage, "Spark cannot use --tls-cert; log in with a password");
    spec.environment = {{"ASTERIAS_NODES", nodes},
                        {"ASTERIAS_USER", login->user},
                        {"ASTERIAS_TLS", login->tls ? "1" : "0"},
                        {"ASTERIAS_TLS_NAME", login->tls_name},
                        {"ASTERIAS_AUTHORITY", login->authority}};
    spec.secrets.push_back({"ASTERIAS_PASSWORD", login->password});
    return {};
}

// Builds the driver's job, with all arguments that precede the name of the script.
SparkOutcome<job::Spec> driver_of(Site& site, const Options& options, const std::string& name) {
    Pass pass{.secret = "", .home = "", .masters = options.master};
    if (!options.master.empty()) {
        pass.home = TRY(site.find_home(options.home));
    } else if (TRY(site.is_running(kMaster))) {
        pass = TRY(site.read_pass());
    } else {
        return site.fail(app::kRefused,
                         "Spark is not up; run asterias spark up, or name a master with --master");
    }
    job::Spec spec = program_of("driver", pass, options.memory_bytes);
    TRY(add_login(site, spec));
    add_words(spec, {std::to_string(options.memory_bytes / job::kMebibyte), "--name", name});
    // Settings may hold passwords, so they stay out of the command, which others can see.
    for (size_t i = 0; i < options.settings.size(); ++i) {
        if (!options.settings[i].starts_with("spark.") || !options.settings[i].contains('='))
            return site.fail(app::kUsage, "--conf takes spark.NAME=VALUE");
        spec.secrets.push_back({"ASTERIAS_SPARK_CONF_" + std::to_string(i), options.settings[i]});
    }
    std::string files;
    for (const std::string& path : options.files)
        files += (files.empty() ? "" : ",") + TRY(add_input(site, spec, path));
    if (!files.empty()) add_words(spec, {"--files", files});
    return spec;
}

// Spark merges a script's stdout and stderr, so the caller says how to treat the merged output.
enum class Printed { Results, Messages };

// Returns the exit code of the driver.
SparkOutcome<int> run_driver(Site& site, const std::string& name, job::Spec spec, Printed printed,
                             bool json) {
    spec.is_followed = true;
    TRY(site.jobs().start(name, std::move(spec)));
    app::JobClient::Following how{.confirms = true, .passes_signals = true};
    if (json || printed == Printed::Messages)
        how.take = [](uint64_t, bool, std::string_view bytes) {
            std::fwrite(bytes.data(), 1, bytes.size(), stderr);
        };
    const json::Value ended = TRY(site.jobs().follow(name, how));
    const bool has_code = ended["exit_code"].kind == json::Value::Kind::Number;
    const int code = has_code ? static_cast<int>(ended.number("exit_code")) : app::kFailed;
    if (const std::string reason = ended.string("reason"); code != 0 && !reason.empty())
        return site.fail(code, name + ": " + reason);
    if (json) app::print_json(json::Object().add("name", name).add("exit_code", code));
    return code;
}

SparkOutcome<int> submit(const Options& options) {
    Site site = TRY(Site::enter(options.access, {"spark submit", "--node", options.json}));
    if (!options.script.ends_with(".py"))
        return site.fail(app::kUsage, "the script must be a Python file whose name ends with .py");
    const std::string own =
        options.name.empty() ? app::JobClient::name_for(options.script) : options.name;
    const std::string name = kPrograms + "driver/" + own;
    job::Spec spec = TRY(driver_of(site, options, own));
    spec.command.push_back("./" + TRY(add_input(site, spec, options.script)));
    add_words(spec, options.arguments);
    spec.demand.restarts = options.restarts;
    if (!options.detaches && !options.restarts)
        return run_driver(site, name, std::move(spec), Printed::Results, options.json);
    TRY(site.jobs().start(name, std::move(spec)));
    if (options.json)
        app::print_json(json::Object().add("name", name));
    else
        std::printf("Started %s. Follow it with: asterias logs -f %s\n", name.c_str(),
                    name.c_str());
    return app::kDone;
}

// Returns the job description that mapreduce.py takes as its argument.
Result<std::string> description_of(const mapreduce::Job& job) {
    using Kind = mapreduce::Location::Kind;
    constexpr uint64_t kWholeFileBytes = uint64_t{1} << 44;  // small enough to sum over all files
    json::Array inputs;
    for (const std::string& text : job.inputs) {
        const mapreduce::Location input = TRY(mapreduce::location_of(text));
        if (input.kind == Kind::Local || input.kind == Kind::Standard)
            return fail(Errc::InvalidArgument, "Spark cannot read " + text +
                                                   " on this machine; store it with asterias "
                                                   "file put, and name it as files:BUCKET/PATH");
        inputs.add(input.text());
    }
    const mapreduce::Location output = TRY(mapreduce::location_of(job.output));
    const size_t slash = output.name.find('/');
    if (output.kind != Kind::Files || output.name.find_first_not_of('/', slash) == output.name.npos)
        return fail(Errc::InvalidArgument, "--engine spark needs --output files:BUCKET/FOLDER");
    json::Object environment;
    for (const std::string_view pair : job.environment)
        environment.add(pair.substr(0, pair.find('=')), pair.substr(pair.find('=') + 1));
    return json::Object()
        .add("inputs", inputs)
        .add("split_bytes", job.keeps_files_whole
                                ? kWholeFileBytes
                                : job.split_bytes.value_or(mapreduce::kSplitBytes))
        .add("output", output.name)
        .add("mapper", job.mapper)
        .add("combiner", job.combiner)
        .add("reducer", job.reducer)
        .add("reducers", job.reducers)
        .add("environment", environment)
        .add("quiet", job.quiet)
        .text();
}

SparkOutcome<int> map_and_reduce(const mapreduce::Job& job, const Options& options) {
    const app::Caller caller{"mapreduce", "--node", job.json};
    const auto description = description_of(job);
    if (!description) return std::unexpected(caller.fail(app::kUsage, description.error().context));
    Site site = TRY(Site::enter(job.access, caller));
    if (const auto readable = mapreduce::check_for_spark(job, site.jobs().doors()); !readable)
        return site.fail(app::exit_code_of(readable.error()), readable.error().context);
    const std::string own = app::JobClient::name_for("mapreduce");
    job::Spec spec = TRY(driver_of(site, options, own));
    spec.inputs.push_back({".job.json", Bytes::copy(*description)});
    add_words(spec, {".lib/pyspark_asterias/mapreduce.py", ".job.json"});
    return run_driver(site, kPrograms + "driver/" + own, std::move(spec), Printed::Messages,
                      job.json);
}

int code_of(const SparkOutcome<int>& outcome) { return outcome ? *outcome : outcome.error(); }

int run_up(const Options& options) { return exit_code_for(up(options)); }

int run_submit(const Options& options) { return code_of(submit(options)); }

int run_down(const Options& options) { return exit_code_for(down(options)); }

// It uses only these options: home, memory_bytes, master, settings and files.
int run_mapreduce(const mapreduce::Job& job, const Options& options) {
    return code_of(map_and_reduce(job, options));
}

}  // namespace

// asterias spark up and down.

// asterias spark submit, and asterias mapreduce --engine spark.

}  // namespace asterias::spark

namespace asterias::app {
namespace {

constexpr const char* kSparkHomeHelp =
    "Folder of Spark on the nodes; by default, SPARK_HOME or that of spark-submit in PATH";

void add_driver_options(cli::Command& op, spark::Options& options, const char* memory) {
    op.option("--master", options.master,
              "URL of the master; by default, the master that asterias spark up has started");
    op.option("--home", options.home, kSparkHomeHelp).needs("--master");
    op.option("--conf", options.settings, "A setting of Spark (repeatable)").type("NAME=VALUE");
    op.option("--file", options.files,
              "Local file for the folders of the driver and the tasks (repeatable)");
    op.option(memory, options.memory_bytes, "Memory of Spark's driver; by default, 2GiB")
        .size("1GiB", "65536GiB");
}

}  // namespace

// The options of asterias spark, and those of asterias mapreduce that belong to Spark.

void add_spark_engine(cli::Command& command) {
    auto& options = command.state<spark::Options>();
    auto& job = command.state<mapreduce::Job>();
    auto& engine = command.state<std::string>() = "embedded";
    command
        .option("--engine", engine,
                "Where to run: embedded for this machine, or spark for the cluster")
        .shows_default()
        .one_of_any_case({"embedded", "spark"})
        .hides_choices();
    add_driver_options(command, options, "--driver-memory");
    command.run = [&] {
        const bool is_spark = engine == "spark";
        const cli::Words of_spark{"--master", "--home", "--conf", "--file", "--driver-memory"};
        const cli::Words of_embedded{"--parallel", "--memory", "--temporary", "--raw"};
        for (const std::string& name : is_spark ? of_embedded : of_spark)
            if (command.at(name).is_given)
                return Caller{"mapreduce", "--node", job.json}.fail(
                    kUsage, name + " needs --engine " + (is_spark ? "embedded" : "spark"));
        return is_spark ? spark::run_mapreduce(job, options) : mapreduce::run_embedded(job);
    };
}

void declare_spark(cli::Command& command) {
    auto& options = command.state<spark::Options>();
    const auto add = [&](const char* name, auto run, const char* what,
                         const char* footer) -> auto& {
        cli::Command& op = command.add(name, what, footer);
        op.json(options.json);
        add_node_options(op, options.access);
        op.run = [&options, run] { return run(options); };
        return op;
    };
    auto& up = add("up", spark::run_up, "Start a master and workers",
                   "The nodes need --jobs, and the folder of Spark in --jobs-paths.\n"
                   "Example: asterias spark up --home /opt/spark --memory 16GiB");
    up.option("--home", options.home, kSparkHomeHelp);
    up.option("--workers", options.workers, "Number of workers; by default, one on each node")
        .range(uint64_t{1}, job::kCopiesMax);
    up.option("--cores", options.cores,
              "Concurrent tasks of a worker; by default, one for each core")
        .range(1, 4096);
    up.option("--memory", options.memory_bytes,
              "Memory of a worker, of which executors get half as heap; by default, 2GiB")
        .size("2GiB", "65536GiB");
    up.option("--port", options.port, "Port of the master").shows_default().range(1024, 65535);

    auto& submit =
        add("submit", spark::run_submit, "Run a PySpark script, and return its exit code",
            "The script has the rights of your user. Ctrl-C stops it.\n"
            "Example: asterias spark submit report.py -- --year 2024\n"
            "Example: asterias spark submit --name sales --restart sales.py");
    submit.option("script", options.script, "Local Python file").required();
    submit.option("arguments", options.arguments, "Arguments of the script");
    submit.option("--name", options.name,
                  "Name of the driver; its job is called spark/driver/NAME");
    submit.option("-d,--detach", options.detaches, "Do not wait until the script has ended");
    submit.option("--restart", options.restarts,
                  "Detach, and restart the script whenever it exits or its node fails");
    add_driver_options(submit, options, "--memory");

    add("down", spark::run_down, "Stop the master, the workers and all drivers",
        "Example: asterias spark down");
}

}  // namespace asterias::app
