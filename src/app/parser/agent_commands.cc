// The command line of asterias agent and asterias peers.
#include <CLI/CLI.hpp>

#include "app/parser/parser.h"
#include "tool/agent/options.h"

namespace asterias::app {
namespace {

void declare_agent(Parser& parser, CLI::App& command) {
    auto& given = parser.options<agent::Options>();
    parser.on(command, [&] { return agent::run_agent(given); });
    command.footer("Example: asterias agent --join 10.0.0.1 --key-file agents.key --tag role=web");
    declare_agent_access(command, given.access);
    const auto add = [&](const char* name, auto& value, const char* help) {
        return command.add_option(name, value, help);
    };
    add("--join", given.join, "HOST or HOST:PORT of other agents (repeatable)")->delimiter(',');
    add("--name", given.name, "Name of this agent; by default, that of the machine");
    add("--site", given.site, "Site of this agent; the agents of each site elect its super peers")
        ->capture_default_str();
    add("--tag", given.tags, "Tag of this agent, which all members store (repeatable)")
        ->type_name("NAME=VALUE");
    add("--bind", given.bind,
        "Address to listen on; by default, the local address from which --join is reached, or "
        "127.0.0.1");
    add("--port", given.port, "Port for UDP and TCP, or 0 for a free one")->capture_default_str();
    add("--advertise", given.advertise, "HOST or HOST:PORT at which other agents reach this agent");
    add("--key-file", given.key_file,
        "File with the secret keys of the network, required beyond loopback; changes to the file "
        "apply at once");
    add("--probe-interval", given.probe_seconds,
        "Time between probes of members; at least twice the longest round trip")
        ->transform(seconds_from(0.05, 60))
        ->default_str("400ms");
    add("--on-event", given.on_event,
        "Shell command to run for each event; it receives EVENT_NAME, EVENT_ORIGIN, and the "
        "payload on standard input");
    add("--on-member", given.on_member,
        "Shell command to run when a member joins, leaves or fails; it receives MEMBER_NAME, "
        "MEMBER_ADDRESS and MEMBER_STATE");
    add("--dns-port", given.dns_port,
        "Port on which the agent answers DNS queries from its copy of the "
        "cluster's service names");
    add("--dns-bind", given.dns_bind, "Address on which the agent listens for DNS queries")
        ->capture_default_str();
    add("--dns-zone", given.dns_zone, "DNS zone of the service names")->capture_default_str();
    add("--spool-size", given.spool_bytes_max,
        "Disk space for messages that are not yet delivered to the servers")
        ->transform(size_between("64KiB", "1024GiB"))
        ->default_str("1GiB")
        ->type_name("SIZE");
    declare_door(command, given.servers);
    command.get_option("--node")->default_str("")->description(
        "HOST:PORT of servers, separated by commas; without this option or --profile, the agent "
        "uses no servers");
}

CLI::App& add_peer_op(Parser& parser, CLI::App& parent, const char* name, const char* what,
                      const std::string& example) {
    auto& given = parser.options<agent::PeersOptions>();
    CLI::App& op = *parent.add_subcommand(name, what);
    declare_agent_access(op, given.access);
    op.footer("Example: asterias peers " + example);
    parser.on(op, [&, operation = example == "key list" ? "keys" : name] {
        given.operation = operation;
        return agent::run_peers(given);
    });
    return op;
}

void declare_members(Parser& parser, CLI::App& peers) {
    auto& given = parser.options<agent::PeersOptions>();
    add_peer_op(parser, peers, "list", "List the members", "list role=web state=alive")
        .add_option("conditions,--where", given.words, "Conditions on name, site, state and tags");
    add_peer_op(parser, peers, "sample", "Pick other live members at random", "sample 5")
        .add_option("count", given.count, "Number of members")
        ->capture_default_str();
    add_peer_op(parser, peers, "neighbours",
                "List the members to which events and searches are sent first", "neighbours");
    const char* changes = "NAME=VALUE, or NAME= to remove the value";
    add_peer_op(parser, peers, "tag", "Show or change this agent's tags, which all members store",
                "tag role=web")
        .add_option("changes", given.words, changes);
    add_peer_op(parser, peers, "set",
                "Show or change this agent's attributes, for searches and totals",
                "set sessions=17")
        .add_option("changes", given.words, changes);
    add_peer_op(parser, peers, "metrics", "Print this agent's metrics for Prometheus", "metrics");
    CLI::App& key = add_family(peers, "key", "Manage the secret keys of the network");
    add_peer_op(parser, key, "new", "Print a new key for --key-file", "key new > agents.key");
    add_peer_op(parser, key, "list", "Show how many members hold and use each key", "key list");
}

void declare_questions(Parser& parser, CLI::App& peers) {
    auto& given = parser.options<agent::PeersOptions>();
    const auto add = [&](const char* name, const char* what, const char* example) -> CLI::App& {
        CLI::App& op = add_peer_op(parser, peers, name, what, name + (" " + std::string(example)));
        op.add_flag("--cost", given.cost,
                    "Also ask all members how many messages and hops the operation took");
        return op;
    };
    const auto add_ways = [&](CLI::App& op, const std::vector<std::string>& ways,
                              const char* help) {
        op.add_option("--by", given.by, help)
            ->default_str(ways.front())
            ->transform(CLI::IsMember(ways, CLI::ignore_case).description(""));
    };
    CLI::App& event = add("event", "Send an event to the handlers of all members", "deploy v7");
    event.add_option("name", given.name, "Name of the event")->required();
    event.add_option("payload", given.payload, "Input of the handlers, or - for standard input");
    add_ways(event, {"tree", "gossip", "flood"}, "How the event is spread: tree, gossip or flood");

    CLI::App& find = add("find", "Find members by their tags and attributes", "'role=web, load<2'");
    find.add_option("conditions,--where", given.words, "Conditions that must all hold")->required();
    add_ways(find, {"flood", "walk", "index"},
             "Search method: flood asks all members, walk finds one member, and index asks the "
             "super peers");
    find.add_option("--ttl", given.ttl, "Maximum number of hops of a flood or a walk")
        ->capture_default_str()
        ->check(CLI::Range(1, 255));
    find.add_option("--wait", given.wait_seconds,
                    "Time without a match after which a flood or a walk ends")
        ->transform(seconds_from(0.1, 30))
        ->default_str("700ms");

    for (CLI::App* total :
         {&add("sum", "Estimate the sum of a number over all members", "cores"),
          &add("avg", "Estimate the average of a number over all members", "load"),
          &add("max", "Find the maximum of a number over all members", "load")})
        total->add_option("name", given.name, "Name of a tag or an attribute")->required();
}

void declare_spool(Parser& parser, CLI::App& peers) {
    auto& given = parser.options<agent::PeersOptions>();
    CLI::App& send =
        add_peer_op(parser, peers, "send",
                    "Store a message, which the agent delivers to the servers exactly once",
                    "send --queue jobs 'resize 7'");
    send.add_option("body", given.payload, "The message, or - for standard input")->required();
    CLI::Option* topic =
        send.add_option("--topic", given.topic, "Topic to which the message is appended");
    send.add_option("--queue", given.queue, "Queue into which the message is put")->excludes(topic);
    send.add_option("--key", given.key, "Key of the record")->needs(topic);
    add_peer_op(parser, peers, "spool",
                "Show which messages are not yet delivered to the servers, and why", "spool");
    add_peer_op(parser, peers, "skip", "Set aside a message that blocks its queue or topic",
                "skip 17")
        .add_option("message", given.words,
                    "Number of the message, from the column `next` of peers spool")
        ->expected(1)
        ->required();
}

}  // namespace

void declare_agent_access(CLI::App& command, AgentAccess& access) {
    command.add_option("--data", access.data,
                       "Directory of the agent; by default, ~/.local/state/asterias/agent");
    command.add_flag("--json", access.json, "Print JSON");
}

void declare_agent_commands(Parser& parser) {
    declare_agent(parser, *parser.app.add_subcommand(
                              "agent", "Run a member of a network that needs no servers"));
    CLI::App& peers =
        add_family(parser.app, "peers", "Use the network of agents through the local agent");
    declare_members(parser, peers);
    declare_questions(parser, peers);
    declare_spool(parser, peers);
}

}  // namespace asterias::app
