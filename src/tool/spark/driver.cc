// asterias spark submit, and asterias mapreduce --engine spark.
#include <cstdio>
#include <filesystem>

#include "base/text.h"
#include "client/console/json_output.h"
#include "client/console/private_file.h"
#include "client/console/version.h"
#include "client/files/files.h"
#include "client/login.h"
#include "tool/mapreduce/input.h"
#include "tool/spark/site.h"
#include "tool/spark/spark.h"

namespace asterias::spark {
namespace {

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

}  // namespace

int run_submit(const Options& options) { return code_of(submit(options)); }

int run_mapreduce(const mapreduce::Job& job, const Options& options) {
    return code_of(map_and_reduce(job, options));
}

}  // namespace asterias::spark
