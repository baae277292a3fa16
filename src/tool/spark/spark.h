// tool/spark/spark.h: the commands that run Spark as programs of the cluster. Each returns its exit
// code. Threading: one thread.
#pragma once

#include "tool/mapreduce/job.h"

namespace asterias::spark {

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

}  // namespace asterias::spark
