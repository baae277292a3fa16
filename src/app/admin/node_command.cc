// asterias node: lists the nodes, and drains, removes or moves one while the cluster serves.
#include <algorithm>
#include <chrono>
#include <cstdio>

#include "app/admin/invocation.h"
#include "base/ascii.h"
#include "base/text.h"
#include "client/console/text.h"
#include "runtime/epoll/host.h"
#include "service/cluster/services.h"

namespace asterias::app {
namespace {

using admin::NodeList;
using SteadyClock = std::chrono::steady_clock;

constexpr Duration kTellEvery = seconds(2);

Result<node::NodeChange> node_change_of(const Arguments& arguments) {
    using What = node::NodeChange::What;
    const std::map<std::string, What> ops{{"drain", What::Drain},
                                          {"remove", What::Remove},
                                          {"cancel", What::Cancel},
                                          {"move", What::Move}};
    const auto number = to_number(arguments.text("node"));
    if (!number)
        return fail(
            Errc::InvalidArgument,
            "'" + arguments.text("node") + "' is not the number of a node. Run asterias node list");
    node::NodeChange change{
        .what = ops.at(arguments.op()), .node = NodeId(*number), .force = arguments.flag("force")};
    if (change.what != What::Move) return change;
    change.to = TRY(node::peer_address_of(arguments.text("to"), 0));
    const std::string& host = change.to.host;
    if (!runtime::parse_host(host) || host == "0.0.0.0" || host == "::")
        return fail(
            Errc::InvalidArgument,
            "'" + host + "' is not the address of a machine: give a numeric one, as for --host");
    return change;
}

AdminReply list_nodes(const AdminTarget& target, const Arguments&) {
    co_return to_json(co_await target.cluster.roster().list());
}

AdminReply check_node_change(const AdminTarget& target, const Arguments& arguments) {
    const Arguments order = CO_TRY(checked_arguments(arguments, {"drain", "remove"}));
    const auto change = CO_TRY(node_change_of(order));
    co_return json_or_error(co_await target.cluster.roster().check(change));
}

AdminReply change_node(const AdminTarget& target, const Arguments& arguments) {
    CO_TRY(expect_no_dry_run(arguments));
    const auto change = CO_TRY(node_change_of(arguments));
    co_return json_or_error(co_await target.cluster.roster().apply(change));
}

std::string time_text(uint64_t s) {
    if (s < 120) return std::to_string(s) + " s";
    return s < 7200 ? std::to_string(s / 60) + " min" : std::to_string(s / 3600) + " h";
}

std::string draining_text(const NodeList::Node& n, uint64_t seconds_left) {
    const std::string name = "node " + std::to_string(n.node);
    if (n.stuck) return name + " waits, because " + *n.stuck;
    return name + ": " + count_text(n.copies, "replica") + " and " +
           size_text(n.bytes_left.value_or(0)) + " left, about " + time_text(seconds_left);
}

// The zone stands behind its region, if the node has one.
std::string place_text(const NodeList::Node& n) {
    const std::string zone = n.zone.empty() ? "-" : n.zone;
    return n.region.empty() ? zone : n.region + "/" + zone;
}

void print_nodes(const json::Value& reply, const Arguments&) {
    const auto list = admin::from_json<NodeList>(reply);
    std::vector<std::vector<std::string>> table{
        {"node", "state", "up", "address", "zone", "copies", "leads", "data"}};
    for (const NodeList::Node& n : list.nodes)
        table.push_back({std::to_string(n.node), n.state,
                         n.up ? "yes" : "no, for " + time_text(n.away_seconds.value_or(0)), n.peer,
                         place_text(n), std::to_string(n.copies), std::to_string(n.leads),
                         size_text(n.bytes)});
    std::fputs(table_text(table).c_str(), stdout);
    for (const NodeList::Node& n : list.nodes)
        if (n.stuck || (n.bytes_left && n.copies))
            std::puts(draining_text(n, n.seconds_left.value_or(0)).c_str());
    for (const NodeList::Move& move : list.moves)
        std::printf("In progress: %s (%s of %s).\n", move.what.c_str(),
                    size_text(move.sent).c_str(), size_text(move.bytes).c_str());
    if (!list.next.empty()) std::printf("Next: %s.\n", list.next.c_str());
    if (!list.unled.empty())
        std::printf("Not counted, because no leader answered: %s. Run asterias why.\n",
                    join_text(list.unled, ", ").c_str());
    if (!list.pinned.empty())
        std::printf(
            "Placed by hand: %s. To let the balancer place one, run asterias keyspace set "
            "NAME --copies auto.\n",
            join_text(list.pinned, ", ").c_str());
}

class NodeRun {
public:
    explicit NodeRun(Invocation& call)
        : call_(call), op_(call.arguments.op()), number_(call.arguments.text("node")) {}

    int run() {
        const Caller& caller = call_.caller;
        if (call_.arguments.flag("dry_run")) return run_check(call_, {"node", "force"});
        TRY_OR_EXIT(call_.learn_nodes());
        const auto answer = call_.submit();
        if (!answer)
            return caller.fail(kFailed,
                               "it is unknown whether the request was accepted. Run it again");
        if (answer->code != 200) return failed(*answer, caller);
        if (admin::from_text<admin::Progress>(answer->body).done) return done();
        caller.tell("the replicas move automatically. To stop that, run asterias node cancel " +
                    number_);
        if (call_.arguments.flag("no_wait")) return call_.finish("under way");
        const Invocation::Pace pace{.pause = milliseconds(250),
                                    .silence = seconds(30),
                                    .endless = call_.arguments.number("timeout").value_or(0) == 0};
        const auto ended = call_.follow({}, pace, std::bind_front(&NodeRun::judge, this));
        if (ended) return *ended;
        return caller.fail(
            ended.error().exit_code,
            ended.error().why +
                ". The operation continues, and asterias node list shows the progress");
    }

private:
    std::optional<int> judge(const json::Value& reply) {
        const auto list = admin::from_json<NodeList>(reply);
        // The reply may come from a node that has not seen the change yet.
        if (list.generation < generation_) return std::nullopt;
        generation_ = list.generation;
        for (const NodeList::Node& n : list.nodes) {
            if (std::to_string(n.node) != number_) continue;
            if (n.state == "active" || (op_ == "remove" && n.state != "leaving"))
                return call_.caller.fail(kRefused, "another order cancelled this one");
            if (n.state == "drained") return done();
            tell_progress(n);
            return std::nullopt;
        }
        return done();
    }
    // The node's estimate assumes balance-rate, which the disks and the network may not reach.
    void tell_progress(const NodeList::Node& n) {
        const uint64_t left = n.bytes_left.value_or(0);
        const auto now = SteadyClock::now();
        bytes_ = std::max(bytes_, left);
        // A leader transfer makes the drain look stuck for a moment, so a short stall is not shown.
        if (!n.stuck) moved_ = now;
        if (now < next_told_ || (n.stuck && now < moved_ + kTellEvery)) return;
        uint64_t time = n.seconds_left.value_or(0);
        if (left < bytes_ - bytes_ / 20) {
            const auto passed = static_cast<uint64_t>((now - began_) / seconds(1));
            time = std::max(time, passed * left / (bytes_ - left));
        }
        const std::string text = draining_text(n, time);
        if (std::exchange(told_, text) != text) call_.caller.tell(text);
        next_told_ = now + kTellEvery;
    }
    int done() const {
        const Caller& caller = call_.caller;
        const std::string name = "node " + number_;
        if (op_ == "drain")
            caller.tell(name + " holds no replicas. Next: asterias node remove " + number_ +
                        ", or, to use it again, asterias node cancel " + number_);
        if (op_ == "remove")
            caller.tell(
                name +
                " is removed. Its process ends. Before you delete its directory, save what you "
                "need from the folder `programs` there, which no other node has");
        if (op_ == "move")
            caller.tell("now start " + name + " with its directory at " +
                        call_.arguments.text("to"));
        return call_.finish("done");
    }

    Invocation& call_;
    const std::string op_, number_;
    const SteadyClock::time_point began_ = SteadyClock::now();
    SteadyClock::time_point next_told_, moved_ = began_;
    uint64_t generation_ = 1, bytes_ = 0;
    std::string told_;
};

int run_node_change(Invocation& call) { return NodeRun(call).run(); }

Operation node_change(const std::string& name, const char* help, const char* example,
                      std::vector<Parameter> parameters) {
    parameters.insert(parameters.begin(), {.name = "node",
                                           .type = Parameter::Type::Node,
                                           .help = "Number of the node",
                                           .position = "number",
                                           .required = true});
    return {.name = name,
            .help = help,
            .footer = "Example: asterias node " + name + " " + example,
            .changes = true,
            .parameters = std::move(parameters),
            .handler = change_node,
            .run = run_node_change};
}

}  // namespace

AdminCommand node_command() {
    using Type = Parameter::Type;
    const std::vector<Parameter> emptying{
        {.name = "force",
         .type = Type::Flag,
         .help = "Proceed even if keyspaces are left with fewer replicas, or have to wait for a "
                 "node"},
        dry_run_parameter(),
        no_wait_parameter("Do not wait until the node is empty"),
        timeout_parameter(
            "0", "Seconds to wait, or 0 for no limit; the operation continues after that")};
    const std::vector<Parameter> moving{
        {.name = "to",
         .help = "HOST, or HOST:PEER_PORT if the port changes",
         .position = "address",
         .required = true},
        {.name = "force",
         .type = Type::Flag,
         .help = "Proceed although the node is still up at its old address"}};
    return {
        .name = "node",
        .help = "List, drain, remove and move the nodes of a running cluster",
        .footer = "To add a node, start it on an empty directory: asterias serve --join HOST",
        .operations = {
            {.name = "list",
             .help = "List the nodes, what they hold, and what the balancer is moving",
             .footer = "Example: asterias node list",
             .handler = list_nodes,
             .print = print_nodes},
            node_change("drain", "Move all replicas off a node, which stays in the cluster", "3",
                        emptying),
            node_change("remove",
                        "Drain a node, whether it is up or down, and remove it permanently", "3",
                        emptying),
            node_change("cancel",
                        "Stop draining or removing a node, so that it receives replicas again", "3",
                        {}),
            node_change("move",
                        "Give a stopped node a new address, at which it then starts with its data",
                        "3 10.0.0.13", moving),
            check_operation(check_node_change, {"drain", "remove"})}};
}

}  // namespace asterias::app
