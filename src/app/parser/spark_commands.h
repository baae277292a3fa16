// app/parser/spark_commands.h: the command line of asterias spark, and the options of asterias
// mapreduce that belong to Spark.
#pragma once

#include <optional>

#include "tool/spark/spark.h"

namespace CLI {
class App;
class Option;
}  // namespace CLI

namespace asterias::app {

class SparkCommands {
public:
    // `app` keeps pointers into this. Requires: it has the command mapreduce, which fills `job`.
    void declare(CLI::App& app, const mapreduce::Job& job);
    // Once parsed: the exit code, if it was one of these. Ask it before the command mapreduce.
    std::optional<int> run() const;

private:
    CLI::App& add_operation(CLI::App& spark, const char* name, const char* what,
                            int (*function)(const spark::Options&));
    std::vector<CLI::Option*> add_driver_options(CLI::App& op, const char* memory);
    void declare_engine(CLI::App& command);

    int (*chosen_)(const spark::Options&) = nullptr;
    spark::Options options_;
    const mapreduce::Job* job_ = nullptr;
    std::string engine_ = "embedded";
    std::vector<CLI::Option*> of_spark_, of_embedded_;  // options of mapreduce
};

}  // namespace asterias::app
