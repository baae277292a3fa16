// The command line of share, fetch, peers put and peers get.
#include <CLI/CLI.hpp>

#include "app/sharing/commands.h"
#include "app/parser/parser.h"
#include "core/dht/messages.h"

namespace asterias::app {
namespace {

void declare_values(Parser& parser, CLI::App& peers) {
    auto& given = parser.options<ValueOptions>();
    CLI::App& put = *peers.add_subcommand("put", "Store a small value in the memory of 20 agents");
    put.footer("Example: asterias peers put model/current v7 --ttl 720h");
    parser.on(put, [&] { return run_peers_put(given); });
    CLI::App& get = *peers.add_subcommand("get", "Print a value that the agents store");
    get.footer("Exit code 4 if the key has no value.\nExample: asterias peers get model/current");
    parser.on(get, [&] { return run_peers_get(given); });
    for (CLI::App* op : {&put, &get}) {
        op->add_option("key", given.key, "The key")->required();
        op->add_flag("--cost", given.shows_cost,
                     "Print how many messages and hops the operation took");
        declare_agent_access(*op, given.agent);
    }
    put.add_option("value", given.value, "The value")->required();
    put.add_option("--ttl", given.ttl_s, "Lifetime, or 0 to delete the value; by default, 24h")
        ->transform(seconds_from(0, dht::kLifeDaysMax * 86'400));
    get.add_flag("--raw", given.raw, "Print the bytes as they are, without a newline");
}

}  // namespace

void declare_sharing_commands(Parser& parser) {
    auto& given = parser.options<ShareOptions>();
    declare_values(parser, *parser.app.get_subcommand("peers"));

    CLI::App& share =
        *parser.app.add_subcommand("share", "Offer a file to all agents, and print its ID");
    share.footer(
        "The agent serves the file in place, also after a restart, until you use --stop.\n"
        "Example: asterias share model.bin --rate 50MiB\n"
        "Example: asterias share model.bin --from models/v7.bin");
    auto* file = share.add_option("file", given.path, "Local file; with --stop, an ID also works");
    auto* from = share.add_option("--from", given.object,
                                  "First download this object of the cluster to the file");
    from->type_name("BUCKET/KEY");
    auto* stop =
        share.add_flag("--stop", given.stops, "Stop sharing or fetching; the file is kept");
    stop->excludes(from);
    share.add_flag("--list", given.lists, "List what this agent shares and fetches")
        ->excludes(file, from, stop);
    declare_door(share, given.cluster);
    parser.on(share, [&] { return run_share(given); });

    CLI::App& fetch = *parser.app.add_subcommand("fetch", "Fetch a shared file from other agents");
    fetch.footer(
        "The agent continues if this command is interrupted, and shares the parts that it has.\n"
        "Running the command again resumes a failed fetch. Exit code 4 if no agent has the "
        "file.\n"
        "Example: asterias fetch $id model.bin --rate 10MiB");
    fetch.add_option("id", given.id, "ID that asterias share has printed")->required();
    fetch.add_option("path", given.path,
                     "Local file or folder; by default, the file is named after the ID");
    fetch.add_flag("--replace", given.replaces,
                   "Replace an existing file that has different content");
    fetch
        .add_option("--wait", given.wait_s,
                    "Time to wait while no agent has the file; by default, 1s at the start and "
                    "60s later")
        ->transform(seconds_from(0.001, 365 * 86'400));
    parser.on(fetch, [&] { return run_fetch(given); });

    const auto without_second = [](std::string text) {
        if (text.ends_with("/s")) text.resize(text.size() - 2);
        return text;
    };
    for (CLI::App* op : {&share, &fetch}) {
        op->add_option("--rate", given.rate, "Bytes per second for this file, in each direction")
            ->transform(size_between("1KiB", "1024GiB"))
            ->transform(without_second)
            ->type_name("SIZE");
        op->add_flag("-q,--quiet", given.quiet, "Show no progress and no summary");
        declare_agent_access(*op, given.agent);
    }
}

}  // namespace asterias::app
