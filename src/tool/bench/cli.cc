#include "client/options.h"
#include "tool/bench/bench.h"

namespace asterias::app {

void declare_bench(cli::Command& command) {
    auto& bench = command.state<BenchOptions>();
    const auto add = [&](const char* name, auto& variable, const char* help) -> cli::Option& {
        return command.option(name, variable, help).shows_default();
    };
    add("mode", bench.mode, "Operations to send").one_of({"set", "get", "mixed"});
    add("--connections", bench.connections, "Number of connections, spread evenly over the nodes")
        .range(1U, 10'000U);
    add("--pipeline", bench.pipeline, "Outstanding operations of each connection")
        .range(1U, 10'000U);
    add("--seconds", bench.seconds, "Seconds to measure, after the warm-up").seconds(0.1, 1e6);
    add("--warmup", bench.warmup_seconds, "Seconds of warm-up, which are not counted")
        .seconds(0, 1e6);
    add("--value-bytes", bench.value_bytes, "Size of a value in bytes").size("1", "16MiB");
    add("--keys", bench.keys, "Number of different keys, all equally likely")
        .range(1U, 100'000'000U);
    add("--prefix", bench.prefix, "Prefix of the keys: PREFIX:000000000000 and so on");
    add("--seed", bench.seed, "Seed for the random choice of keys");
    command.option("--keep", bench.keep, "Keep the keys; by default, they are deleted at the end");
    command.json(bench.json);
    add_node_options(command, bench.access);
    command.footer =
        "The load is a closed loop: a connection sends its next operation when it has received a "
        "reply.\nSo a stall shows in the longest gap and the maximum, but hardly in the "
        "percentiles. The mode\nmixed is half set and half get; get and mixed write the keys "
        "first. If nodes run on this machine,\n"
        "the load takes processor time from them. Exit code 4 if operations failed.\n"
        "Example: asterias bench mixed --connections 64 --node "
        "127.0.0.1:6379,127.0.0.1:6380,127.0.0.1:6381";
    command.run = [&] { return run_bench(bench); };
}

}  // namespace asterias::app
