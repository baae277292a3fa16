#include "client/options.h"
#include "tool/agent/options.h"

namespace asterias::app {
namespace {

using agent::PeersOptions;

cli::Command& add_peer_operation(cli::Command& parent, PeersOptions& given, const char* name,
                                 const char* what, const std::string& example) {
    cli::Command& op = parent.add(name, what, "Example: asterias peers " + example);
    add_agent_options(op, given.access);
    op.run = [&given, operation = example == "key list" ? "keys" : name] {
        given.operation = operation;
        return agent::run_peers(given);
    };
    return op;
}

void add_member_operations(cli::Command& peers, PeersOptions& given) {
    const auto add = std::bind_front(add_peer_operation, std::ref(peers), std::ref(given));
    add("list", "List the members", "list role=web state=alive")
        .option("conditions,--where", given.words, "Conditions on name, site, state and tags");
    add("sample", "Pick other live members at random", "sample 5")
        .option("count", given.count, "Number of members")
        .shows_default();
    add("neighbours", "List the members to which events and searches are sent first", "neighbours");
    const char* changes = "NAME=VALUE, or NAME= to remove the value";
    add("tag", "Show or change this agent's tags, which all members store", "tag role=web")
        .option("changes", given.words, changes);
    add("set", "Show or change this agent's attributes, for searches and totals", "set sessions=17")
        .option("changes", given.words, changes);
    add("metrics", "Print this agent's metrics for Prometheus", "metrics");
    cli::Command& key = peers.add("key", "Manage the secret keys of the network");
    add_peer_operation(key, given, "new", "Print a new key for --key-file", "key new > agents.key");
    add_peer_operation(key, given, "list", "Show how many members hold and use each key",
                       "key list");
}

void add_question_operations(cli::Command& peers, PeersOptions& given) {
    const auto add = [&](const char* name, const char* what, const std::string& example) -> auto& {
        cli::Command& op = add_peer_operation(peers, given, name, what, name + (" " + example));
        op.option("--cost", given.cost,
                  "Also ask all members how many messages and hops the operation took");
        return op;
    };
    const auto add_ways = [&](cli::Command& op, const cli::Words& ways, const char* help) {
        op.option("--by", given.by, help).by_default(ways[0]).one_of_any_case(ways).hides_choices();
    };
    auto& event = add("event", "Send an event to the handlers of all members", "deploy v7");
    event.option("name", given.name, "Name of the event").required();
    event.option("payload", given.payload, "Input of the handlers, or - for standard input");
    add_ways(event, {"tree", "gossip", "flood"}, "How the event is spread: tree, gossip or flood");

    auto& find = add("find", "Find members by their tags and attributes", "'role=web, load<2'");
    find.option("conditions,--where", given.words, "Conditions that must all hold").required();
    add_ways(find, {"flood", "walk", "index"},
             "Search method: flood asks all members, walk finds one member, and index asks the "
             "super peers");
    find.option("--ttl", given.ttl, "Maximum number of hops of a flood or a walk")
        .shows_default()
        .range(1, 255);
    find.option("--wait", given.wait_seconds,
                "Time without a match after which a flood or a walk ends")
        .seconds(0.1, 30)
        .by_default("700ms");

    for (cli::Command* total :
         {&add("sum", "Estimate the sum of a number over all members", "cores"),
          &add("avg", "Estimate the average of a number over all members", "load"),
          &add("max", "Find the maximum of a number over all members", "load")})
        total->option("name", given.name, "Name of a tag or an attribute").required();
}

void add_spool_operations(cli::Command& peers, PeersOptions& given) {
    const auto add = std::bind_front(add_peer_operation, std::ref(peers), std::ref(given));
    auto& send =
        add("send", "Store a message, which the agent delivers to the servers exactly once",
            "send --queue jobs 'resize 7'");
    send.option("body", given.payload, "The message, or - for standard input").required();
    send.option("--topic", given.topic, "Topic to which the message is appended");
    send.option("--queue", given.queue, "Queue into which the message is put").excludes("--topic");
    send.option("--key", given.key, "Key of the record").needs("--topic");
    add("spool", "Show which messages are not yet delivered to the servers, and why", "spool");
    add("skip", "Set aside a message that blocks its queue or topic", "skip 17")
        .option("message", given.words,
                "Number of the message, from the column `next` of peers spool")
        .takes(1, 1)
        .required();
}

}  // namespace

void declare_agent(cli::Command& command) {
    auto& given = command.state<agent::Options>();
    add_agent_options(command, given.access);
    const auto add = [&](const char* name, auto& value, const char* help) -> cli::Option& {
        return command.option(name, value, help);
    };
    add("--join", given.join, "HOST or HOST:PORT of other agents (repeatable)")
        .takes(1, -1)
        .separated_by(',');
    add("--name", given.name, "Name of this agent; by default, that of the machine");
    add("--site", given.site, "Site of this agent; the agents of each site elect its super peers")
        .shows_default();
    add("--tag", given.tags, "Tag of this agent, which all members store (repeatable)")
        .takes(1, -1)
        .type("NAME=VALUE");
    add("--bind", given.bind,
        "Address to listen on; by default, the local address from which --join is reached, or "
        "127.0.0.1");
    add("--port", given.port, "Port for UDP and TCP, or 0 for a free one").shows_default();
    add("--advertise", given.advertise, "HOST or HOST:PORT at which other agents reach this agent");
    add("--key-file", given.key_file,
        "File with the secret keys of the network, required beyond loopback; changes to the file "
        "apply at once");
    add("--probe-interval", given.probe_seconds,
        "Time between probes of members; at least twice the longest round trip")
        .seconds(0.05, 60)
        .by_default("400ms");
    add("--on-event", given.on_event,
        "Shell command to run for each event; it receives EVENT_NAME, EVENT_ORIGIN, and the "
        "payload on standard input");
    add("--on-member", given.on_member,
        "Shell command to run when a member joins, leaves or fails; it receives MEMBER_NAME, "
        "MEMBER_ADDRESS and MEMBER_STATE");
    add("--dns-port", given.dns_port,
        "Port on which the agent answers DNS queries from its copy of the cluster's service names");
    add("--dns-bind", given.dns_bind, "Address on which the agent listens for DNS queries")
        .shows_default();
    add("--dns-zone", given.dns_zone, "DNS zone of the service names").shows_default();
    add("--spool-size", given.spool_bytes_max,
        "Disk space for messages that are not yet delivered to the servers")
        .size("64KiB", "1024GiB")
        .by_default("1GiB");
    add_node_options(command, given.servers);
    command.at("--node").by_default("").help =
        "HOST:PORT of servers, separated by commas; without this option or --profile, the agent "
        "uses no servers";
    command.footer = "Example: asterias agent --join 10.0.0.1 --key-file agents.key --tag role=web";
    command.run = [&] { return agent::run_agent(given); };
}

void declare_peers(cli::Command& peers) {
    auto& given = peers.state<PeersOptions>();
    add_member_operations(peers, given);
    add_question_operations(peers, given);
    add_spool_operations(peers, given);
}

}  // namespace asterias::app
