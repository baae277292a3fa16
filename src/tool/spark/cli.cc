// The options of asterias spark, and those of asterias mapreduce that belong to Spark.
#include "client/console/version.h"
#include "client/options.h"
#include "facet/job/spec.h"
#include "tool/spark/spark.h"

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
