#include "app/parser/spark_commands.h"

#include <CLI/CLI.hpp>

#include "app/parser/command_line.h"
#include "client/console/version.h"
#include "facet/job/spec.h"

namespace asterias::app {
namespace {

constexpr const char* kSparkHomeHelp =
    "Folder of Spark on the nodes; by default, SPARK_HOME or that of spark-submit in PATH";

}  // namespace

void SparkCommands::declare(CLI::App& app, const mapreduce::Job& job) {
    job_ = &job;
    declare_engine(*app.get_subcommand("mapreduce"));
    CLI::App& spark = *app.add_subcommand("spark", "Run Apache Spark as programs of the cluster");
    spark.require_subcommand(1);

    CLI::App& up = add_operation(spark, "up", "Start a master and workers", spark::run_up);
    up.footer(
        "The nodes need --jobs, and the folder of Spark in --jobs-paths.\n"
        "Example: asterias spark up --home /opt/spark --memory 16GiB");
    up.add_option("--home", options_.home, kSparkHomeHelp);
    up.add_option("--workers", options_.workers, "Number of workers; by default, one on each node")
        ->check(CLI::Range(uint64_t{1}, job::kCopiesMax));
    up.add_option("--cores", options_.cores, "Tasks of a worker at once; by default, one a core")
        ->check(CLI::Range(1, 4096));
    up.add_option("--memory", options_.memory_bytes,
                  "Memory of a worker, of which executors get half as heap; by default, 2GiB")
        ->transform(size_between("2GiB", "65536GiB"))
        ->type_name("SIZE");
    up.add_option("--port", options_.port, "Port of the master")
        ->capture_default_str()
        ->check(CLI::Range(1024, 65535));

    CLI::App& submit = add_operation(
        spark, "submit", "Run a script of PySpark, and return its exit code", spark::run_submit);
    submit.footer(
        "The script acts as your user. Ctrl-C stops it.\n"
        "Example: asterias spark submit report.py -- --year 2024\n"
        "Example: asterias spark submit --name sales --restart sales.py");
    submit.add_option("script", options_.script, "Local file of Python")->required();
    submit.add_option("arguments", options_.arguments, "Arguments of the script");
    submit.add_option("--name", options_.name, "The program is then spark/driver/NAME");
    submit.add_flag("--detach", options_.detaches, "Do not wait for its end");
    submit.add_flag("--restart", options_.restarts,
                    "Detach, and start it again whenever it ends or its node is lost");
    add_driver_options(submit, "--memory");

    add_operation(spark, "down", "Stop the master, the workers and all drivers", spark::run_down)
        .footer("Example: asterias spark down");
}

CLI::App& SparkCommands::add_operation(CLI::App& spark, const char* name, const char* what,
                                       int (*function)(const spark::Options&)) {
    CLI::App& op = *spark.add_subcommand(name, what);
    op.add_flag("--json", options_.json, "Print JSON");
    declare_door(op, options_.access);
    op.callback([this, function] { chosen_ = function; });
    return op;
}

std::vector<CLI::Option*> SparkCommands::add_driver_options(CLI::App& op, const char* memory) {
    CLI::Option* master = op.add_option("--master", options_.master,
                                        "URL of a master other than that of asterias spark up");
    return {
        master, op.add_option("--home", options_.home, kSparkHomeHelp)->needs(master),
        op.add_option("--conf", options_.settings, "A setting of Spark (repeatable)")
            ->type_name("NAME=VALUE")
            ->allow_extra_args(false),
        op.add_option("--file", options_.files,
                      "Local file for the folders of the driver and the tasks (repeatable)")
            ->allow_extra_args(false),
        op.add_option(memory, options_.memory_bytes, "Memory of Spark's driver; by default, 2GiB")
            ->transform(size_between("1GiB", "65536GiB"))
            ->type_name("SIZE")};
}

void SparkCommands::declare_engine(CLI::App& command) {
    command.add_option("--engine", engine_, "embedded for this machine, or spark for the cluster")
        ->capture_default_str()
        ->transform(CLI::IsMember({"embedded", "spark"}, CLI::ignore_case).description(""));
    of_spark_ = add_driver_options(command, "--driver-memory");
    for (const char* name : {"--parallel", "--memory", "--temporary"})
        of_embedded_.push_back(command.get_option(name));
}

std::optional<int> SparkCommands::run() const {
    if (chosen_) return chosen_(options_);
    const bool is_spark = engine_ == "spark";
    for (const CLI::Option* option : is_spark ? of_embedded_ : of_spark_)
        if (option->count() > 0)
            return Caller{"mapreduce", "--node", job_->json}.fail(
                kUsage,
                option->get_name() + " needs --engine " + (is_spark ? "embedded" : "spark"));
    return is_spark ? std::optional(spark::run_mapreduce(*job_, options_)) : std::nullopt;
}

}  // namespace asterias::app
