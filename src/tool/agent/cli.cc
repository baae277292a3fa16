// The options of asterias agent and asterias peers, and the operations of asterias peers.
#include <iostream>
#include <sys/stat.h>
#include <thread>
#include <unistd.h>

#include "base/text.h"
#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "client/options.h"
#include "runtime/agent/shared_keys.h"
#include "tool/agent/options.h"

namespace asterias::agent {
namespace {

// An event or a walker keeps spreading after the reply, so its cost is read after this delay.
constexpr Duration kSettleTime = seconds(2);
constexpr size_t kInputBytesMost = 32 * 1024 * 1024;  // the agent enforces the real limit

using Rows = std::vector<std::vector<std::string>>;

std::string payload_of(const PeersOptions& options) {
    if (options.payload != "-") return options.payload;
    std::string all;
    for (char piece[4096]; std::cin && all.size() < kInputBytesMost;)
        all.append(piece, std::cin.read(piece, sizeof piece).gcount());
    return all;
}

std::vector<std::string> request_of(const PeersOptions& options) {
    const std::string& op = options.operation;
    const std::string conditions = join_text(options.words, ",");
    if (op == "list") return {op, conditions};
    if (op == "sample") return {op, std::to_string(options.count)};
    if (op == "sum" || op == "avg" || op == "max") return {"total", options.name};
    if (op == "event")
        return {op, options.by.empty() ? "tree" : options.by, options.name, payload_of(options)};
    if (op == "find" && options.by == "index") return {"find.index", conditions};
    if (op == "find")
        return {options.by == "walk" ? "find.walk" : "find.flood", conditions,
                std::to_string(options.ttl),
                std::to_string(static_cast<uint64_t>(options.wait_seconds * 1000))};
    std::vector<std::string> words{op};
    if (op == "send" && options.topic.empty())
        return {"queue.put", options.queue, payload_of(options)};
    if (op == "send") words = {"topic.append", options.topic, payload_of(options)};
    if (!options.key.empty()) words.insert(words.end(), {"KEY", options.key});
    words.insert(words.end(), options.words.begin(), options.words.end());
    return words;
}

std::string labels_text(const json::Value& labels, const char* between) {
    std::string text;
    for (size_t i = 0; i + 1 < labels.items.size(); i += 2)
        text +=
            (i ? between : "") + labels.items[i].text.str() + "=" + labels.items[i + 1].text.str();
    return text;
}

std::string members_text(const json::Value& reply) {
    Rows rows{{"name", "address", "state", "site", "tags"}};
    for (const json::Value& each : reply.array("members"))
        rows.push_back({each.string("name"), each.string("address"), each.string("state"),
                        each.string("site") + (each.boolean("super_peer") ? " (super peer)" : ""),
                        labels_text(each["tags"], ",")});
    return rows.size() > 1 ? app::table_text(rows) : "No member was found.\n";
}

std::string keys_text(const json::Value& reply) {
    Rows rows{{"key", "held by", "used by"}};
    const std::string of_all = " of " + reply.string("members");
    for (const json::Value& each : reply.array("keys"))
        rows.push_back({each.string("fingerprint"), each.string("held_by") + of_all,
                        each.string("used_by") + of_all});
    return rows.size() > 1 ? app::table_text(rows) : "The agents have no key.\n";
}

std::string spool_text(const json::Value& reply) {
    Rows rows{{"kind", "name", "waiting", "next", "trouble"}};
    for (const json::Value& each : reply.array("destinations"))
        rows.push_back({each.string("kind"), app::shown(each.string("name")),
                        each.string("waiting"), each.string("next"), each.string("trouble")});
    return rows.size() > 1 ? app::table_text(rows) : "No message waits.\n";
}

std::string reply_text(const PeersOptions& options, const json::Value& reply) {
    const std::string& op = options.operation;
    if (op == "event")
        return "The event is on its way to " + app::count_text(reply.number("members"), "member") +
               ".\n";
    if (op == "tag" || op == "set")
        return labels_text(reply[op == "tag" ? "tags" : "attributes"], "\n") + "\n";
    if (op == "keys") return keys_text(reply);
    if (op == "metrics") return reply.string("text");
    if (op == "send") return "The message is on the agent's disk.\n";
    if (op == "spool") return spool_text(reply);
    if (op == "skip") return "The message is now in " + reply.string("file") + ".\n";
    return reply.has("sum") ? reply.string(op) + "\n" : members_text(reply);
}

std::string cost_text(const json::Value& cost) {
    const uint64_t silent = cost.number("silent");
    return "Reached " + cost.string("reached") + " of " +
           app::count_text(cost.number("members"), "member") + " with " +
           app::count_text(cost.number("messages"), "message") + ", in at most " +
           app::count_text(cost.number("hops"), "hop") +
           (silent ? "; " + app::count_text(silent, "member") + " did not report" : "") + ".\n";
}

int print_new_key(bool as_json) {
    if (struct stat file{};
        ::fstat(STDOUT_FILENO, &file) == 0 && S_ISREG(file.st_mode) && file.st_size == 0)
        ::fchmod(STDOUT_FILENO, 0600);
    const std::string key = json::to_base64(runtime::SharedKeys::new_key());
    std::cout << (as_json ? json::Object().add("key", key).text() : key) << '\n';
    return app::kDone;
}

}  // namespace

// asterias peers: turns an operation into a command of the agent, and prints its reply.

int run_peers(const PeersOptions& options) {
    const app::Caller caller{"peers", "--data", options.access.json};
    if (options.operation == "new") return print_new_key(caller.json);
    if (options.operation == "send" && options.queue.empty() && options.topic.empty())
        return caller.fail(app::kUsage, "give --queue NAME or --topic NAME");
    const auto answer = TRY_OR_EXIT(app::ask_agent(options.access, caller, request_of(options)));
    const json::Value& reply = answer.value;
    if (reply.kind == json::Value::Kind::Null && !caller.json)
        return caller.fail(app::kRefused, "the reply is too long for a table. Use --json");
    std::string document = answer.text;
    if (!caller.json) std::cout << reply_text(options, reply) << std::flush;
    if (const uint64_t missed = reply.number("unsearched"))
        caller.tell("the index lacks " + app::count_text(missed, "member") +
                    " so far. Ask again in a few seconds, or use --by flood");
    if (options.cost) {
        if (options.by != "index") std::this_thread::sleep_for(kSettleTime);
        const auto cost = TRY_OR_EXIT(
            app::ask_agent(options.access, caller, {"cost", reply.string("operation")}));
        document.insert(document.size() - 1, "," + json::quoted("cost") + ":" + cost.text);
        if (!caller.json) std::cout << cost_text(cost.value);
    }
    if (caller.json) std::cout << document << '\n';
    return options.operation == "find" && reply.array("members").empty() ? app::kCheckFailed
                                                                         : app::kDone;
}

}  // namespace asterias::agent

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
