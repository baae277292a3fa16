// The options of asterias share, fetch, peers put and peers get.
#include "app/sharing/commands.h"
#include "client/options.h"
#include "core/dht/messages.h"

namespace asterias::app {
namespace {

void add_share_options(cli::Command& command, ShareOptions& given) {
    const auto without_second = [](std::string& text) {
        if (text.ends_with("/s")) text.resize(text.size() - 2);
        return "";
    };
    command.option("--rate", given.rate, "Bytes per second for this file, in each direction")
        .check(without_second)
        .size("1KiB", "1024GiB");
    command.option("-q,--quiet", given.quiet, "Show no progress and no summary");
    add_agent_options(command, given.agent);
}

}  // namespace

void add_peer_values(cli::Command& peers) {
    auto& given = peers.state<ValueOptions>();
    auto& put = peers.add("put", "Store a small value in the memory of 20 agents",
                          "Example: asterias peers put model/current v7 --ttl 720h");
    put.run = [&] { return run_peers_put(given); };
    auto& get = peers.add(
        "get", "Print a value that the agents store",
        "Exit code 4 if the key has no value.\nExample: asterias peers get model/current");
    get.run = [&] { return run_peers_get(given); };
    for (cli::Command* op : {&put, &get}) {
        op->option("key", given.key, "The key").required();
        op->option("--cost", given.shows_cost,
                   "Print how many messages and hops the operation took");
        add_agent_options(*op, given.agent);
    }
    put.option("value", given.value, "The value").required();
    put.option("--ttl", given.ttl_s, "Lifetime, or 0 to delete the value; by default, 24h")
        .seconds(0, dht::kLifeDaysMax * 86'400);
    get.option("--raw", given.raw, "Print the bytes as they are, without a newline");
}

void declare_share(cli::Command& share) {
    auto& given = share.state<ShareOptions>();
    share.option("file", given.path, "Local file; with --stop, an ID also works");
    share.option("--from", given.object, "First download this object of the cluster to the file")
        .type("BUCKET/KEY");
    share.option("--stop", given.stops, "Stop sharing or fetching; the file is kept")
        .excludes("--from");
    share.option("--list", given.lists, "List what this agent shares and fetches").excluded = {
        "file", "--from", "--stop"};
    add_node_options(share, given.cluster);
    add_share_options(share, given);
    share.footer =
        "The agent serves the file in place, also after a restart, until you use --stop.\n"
        "Example: asterias share model.bin --rate 50MiB\n"
        "Example: asterias share model.bin --from models/v7.bin";
    share.run = [&] { return run_share(given); };
}

void declare_fetch(cli::Command& fetch) {
    auto& given = fetch.state<ShareOptions>();
    fetch.option("id", given.id, "ID that asterias share has printed").required();
    fetch.option("path", given.path,
                 "Local file or folder; by default, the file is named after the ID");
    fetch.option("--replace", given.replaces,
                 "Replace an existing file that has different content");
    fetch
        .option(
            "--wait", given.wait_s,
            "Time to wait while no agent has the file; by default, 1s at the start and 60s later")
        .seconds(0.001, 365 * 86'400);
    add_share_options(fetch, given);
    fetch.footer =
        "The agent continues if this command is interrupted, and shares the parts that it has.\n"
        "Running the command again resumes a failed fetch. Exit code 4 if no agent has the file.\n"
        "Example: asterias fetch $id model.bin --rate 10MiB";
    fetch.run = [&] { return run_fetch(given); };
}

}  // namespace asterias::app
