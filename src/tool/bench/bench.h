// tool/bench/bench.h: asterias bench, a load on the Redis ports of a cluster.
#pragma once

#include <cstdint>
#include <string>

#include "client/access.h"

namespace asterias::app {

struct BenchOptions {
    AccessOptions access;
    std::string mode = "mixed";  // set | get | mixed
    uint32_t connections = 50;
    uint32_t pipeline = 1;
    double seconds = 10, warmup_seconds = 0.5;
    uint32_t value_bytes = 256;
    uint64_t keys = 10'000;
    std::string prefix = "bench";
    uint64_t seed = 1;
    bool keep = false;  // the keys that it wrote
    bool json = false;
};
// kCheckFailed: it ran, and some operations failed.
int run_bench(const BenchOptions& options);

}  // namespace asterias::app
