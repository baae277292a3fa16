#include <filesystem>

#include "base/ascii.h"
#include "proto/cli/command.h"
#include "tool/demo/demo.h"

namespace asterias::app {
namespace {

std::string check_text_file(const std::string& path) {
    std::error_code ignored;
    if (!std::filesystem::exists(path, ignored)) return "File does not exist: " + path;
    return std::filesystem::is_directory(path, ignored) ? "File is actually a directory: " + path
                                                        : "";
}

std::string check_seed(const std::string& text) {
    return text.size() <= 18 && to_number(text) ? "" : "takes a number, not '" + text + "'";
}

std::string check_rounds(const std::string& text) {
    if (text.empty() || (text.size() <= 9 && to_number(text).value_or(0) >= 1)) return "";
    return "takes a number of rounds from 1, or no value to repeat until Ctrl-C, not '" + text +
           "'";
}

}  // namespace

void declare_demo(cli::Command& command) {
    auto& demo = command.state<DemoOptions>();
    command
        .option("file,--text", demo.file,
                "Text file, or CSV file with --column; by default, generated text")
        .check(check_text_file, "FILE");
    command
        .option("--column", demo.column,
                "Column of a CSV file whose values are counted: its name in the first line, or its "
                "number from 1 (then the first line is counted, too)")
        .needs("file");
    command.option("--nodes", demo.nodes, "Number of nodes of the cluster that the demo creates")
        .shows_default()
        .range(1, 7);
    command.option("--clients", demo.clients, "Number of clients, spread over the nodes")
        .shows_default()
        .range(1, 512);
    command.option("--chaos", demo.chaos, "Faults that the demo causes, see below")
        .shows_default()
        .one_of(cli::Words(std::begin(kDemoChaos), std::end(kDemoChaos)));
    command.option("--seed", demo.seed, "Seed for the order of --chaos all").check(check_seed);
    command.option("--data", demo.data,
                   "New directory for the data, which is kept; by default, a temporary one");
    command
        .option("--loop",
                "Repeat the demo, each time with a new cluster, until a round fails or you press "
                "Ctrl-C; a number limits the rounds")
        .takes(0, 1)
        .check(check_rounds, "[ROUNDS]")
        .excludes("--data")
        .then([&](auto& rounds) { demo.loop = to_number<uint32_t>(rounds).value_or(0); });
    command.json(demo.json, "Print events as JSON, one per line");
    command.footer =
        "Faults that --chaos can cause:\n"
        "  leader     kill the leader with kill -9, and start it again 2 s later\n"
        "  follower   kill another node with kill -9\n"
        "  stop       stop the leader with SIGSTOP for 2 s; its connections stay open\n"
        "  all-nodes  kill all nodes at once with kill -9\n"
        "  all        each of these faults, in a random order that --seed determines\n"
        "  none       no faults\n"
        "The text is counted repeatedly until all faults are over, and at least 100,000 words.\n"
        "Exit code 0: every count is exact. 4: a count is wrong. 1: the demo could not finish.\n"
        "Example: asterias demo /usr/share/common-licenses/GPL-3 --chaos all";
    command.run = [&] { return run_demo(demo); };
}

}  // namespace asterias::app
