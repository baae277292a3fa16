// The command line of asterias spark, and the options of asterias mapreduce that belong to Spark.
#include <CLI/CLI.hpp>

#include "app/parser/parser.h"
#include "client/console/version.h"
#include "facet/job/spec.h"
#include "tool/spark/spark.h"

namespace asterias::app {
namespace {

constexpr const char* kSparkHomeHelp =
    "Folder of Spark on the nodes; by default, SPARK_HOME or that of spark-submit in PATH";

CLI::App& add_spark_op(Parser& parser, CLI::App& spark, const char* name, const char* what,
                       int (*function)(const spark::Options&)) {
    auto& options = parser.options<spark::Options>();
    CLI::App& op = *spark.add_subcommand(name, what);
    parser.on(op, options, [&, function] { return function(options); });
    return op;
}

std::vector<CLI::Option*> add_driver_options(Parser& parser, CLI::App& op, const char* memory) {
    auto& options = parser.options<spark::Options>();
    CLI::Option* master = op.add_option(
        "--master", options.master,
        "URL of the master; by default, the master that asterias spark up has started");
    return {
        master, op.add_option("--home", options.home, kSparkHomeHelp)->needs(master),
        op.add_option("--conf", options.settings, "A setting of Spark (repeatable)")
            ->type_name("NAME=VALUE")
            ->allow_extra_args(false),
        op.add_option("--file", options.files,
                      "Local file for the folders of the driver and the tasks (repeatable)")
            ->allow_extra_args(false),
        op.add_option(memory, options.memory_bytes, "Memory of Spark's driver; by default, 2GiB")
            ->transform(size_between("1GiB", "65536GiB"))
            ->type_name("SIZE")};
}

struct EngineChoice {
    std::string name = "embedded";
};

void declare_engine(Parser& parser, CLI::App& command) {
    auto& options = parser.options<spark::Options>();
    auto& job = parser.options<mapreduce::Job>();
    auto& engine = parser.options<EngineChoice>();
    command
        .add_option("--engine", engine.name,
                    "Where to run: embedded for this machine, or spark for the cluster")
        ->capture_default_str()
        ->transform(CLI::IsMember({"embedded", "spark"}, CLI::ignore_case).description(""));
    const auto of_spark = add_driver_options(parser, command, "--driver-memory");
    const std::vector of_embedded{command.get_option("--parallel"), command.get_option("--memory"),
                                  command.get_option("--temporary"), command.get_option("--raw")};
    parser.on(command, [&, of_spark, of_embedded] {
        const bool is_spark = engine.name == "spark";
        for (const CLI::Option* option : is_spark ? of_embedded : of_spark)
            if (option->count() > 0)
                return Caller{"mapreduce", "--node", job.json}.fail(
                    kUsage,
                    option->get_name() + " needs --engine " + (is_spark ? "embedded" : "spark"));
        return is_spark ? spark::run_mapreduce(job, options) : mapreduce::run_embedded(job);
    });
}

}  // namespace

void declare_spark_commands(Parser& parser) {
    auto& options = parser.options<spark::Options>();
    declare_engine(parser, *parser.app.get_subcommand("mapreduce"));
    CLI::App& spark = add_family(parser.app, "spark", "Run Apache Spark as jobs of the cluster");

    CLI::App& up = add_spark_op(parser, spark, "up", "Start a master and workers", spark::run_up);
    up.footer(
        "The nodes need --jobs, and the folder of Spark in --jobs-paths.\n"
        "Example: asterias spark up --home /opt/spark --memory 16GiB");
    up.add_option("--home", options.home, kSparkHomeHelp);
    up.add_option("--workers", options.workers, "Number of workers; by default, one on each node")
        ->check(CLI::Range(uint64_t{1}, job::kCopiesMax));
    up.add_option("--cores", options.cores,
                  "Concurrent tasks of a worker; by default, one for each core")
        ->check(CLI::Range(1, 4096));
    up.add_option("--memory", options.memory_bytes,
                  "Memory of a worker, of which executors get half as heap; by default, 2GiB")
        ->transform(size_between("2GiB", "65536GiB"))
        ->type_name("SIZE");
    up.add_option("--port", options.port, "Port of the master")
        ->capture_default_str()
        ->check(CLI::Range(1024, 65535));

    CLI::App& submit =
        add_spark_op(parser, spark, "submit", "Run a PySpark script, and return its exit code",
                     spark::run_submit);
    submit.footer(
        "The script has the rights of your user. Ctrl-C stops it.\n"
        "Example: asterias spark submit report.py -- --year 2024\n"
        "Example: asterias spark submit --name sales --restart sales.py");
    submit.add_option("script", options.script, "Local Python file")->required();
    submit.add_option("arguments", options.arguments, "Arguments of the script");
    submit.add_option("--name", options.name,
                      "Name of the driver; its job is called spark/driver/NAME");
    submit.add_flag("-d,--detach", options.detaches, "Do not wait until the script has ended");
    submit.add_flag("--restart", options.restarts,
                    "Detach, and restart the script whenever it exits or its node fails");
    add_driver_options(parser, submit, "--memory");

    add_spark_op(parser, spark, "down", "Stop the master, the workers and all drivers",
                 spark::run_down)
        .footer("Example: asterias spark down");
}

}  // namespace asterias::app
