// asterias replica: shows or changes the nodes that hold a keyspace, and waits for each change.
#include <algorithm>
#include <cstdio>

#include "app/admin/invocation.h"
#include "service/cluster/services.h"

namespace asterias::app {
namespace {

using admin::GroupMembers;

constexpr int kOutcomeUnknown = 504;
constexpr int kLooksMost = 10;  // polls in a row that find the change neither running nor done

Result<node::ReplicaChange> replica_change_of(const Arguments& arguments) {
    using What = node::ReplicaChange::What;
    const std::map<std::string, What> ops{{"list", What::List},
                                          {"add", What::Add},
                                          {"remove", What::Remove},
                                          {"replace", What::Replace},
                                          {"transfer", What::Transfer}};
    node::ReplicaChange change;
    change.what = ops.at(arguments.op());
    change.keyspace = arguments.text("keyspace");
    change.node = NodeId(TRY(arguments.number("node")));
    change.from = NodeId(TRY(arguments.number("from")));
    change.witness = arguments.flag("witness");
    change.force = arguments.flag("force");
    return change;
}

std::vector<std::string> partitions_of(const catalogue::Catalogue& known, const std::string& name) {
    std::vector<std::string> names;
    if (const catalogue::Keyspace* k = known.find(name); k && !k->owner && !k->holds())
        for (const catalogue::Keyspace* holder : known.holders_of(k->id))
            names.push_back(holder->name);
    return names;
}

AdminReply answer_replica(const AdminTarget& target, const Arguments& arguments) {
    const auto change = CO_TRY(replica_change_of(arguments));
    node::ReplicaChanger& replicas = target.cluster.replicas();
    const auto partitions = partitions_of(*target.access.catalogue(), change.keyspace);
    if (change.what != node::ReplicaChange::What::List) {
        if (!partitions.empty() && !arguments.flag("own_group"))
            co_return fail(Errc::Conflict,
                           "the keys of " + change.keyspace + " are in partitions, such as " +
                               partitions.front() +
                               ". Send the request for each, and then with own_group=1 for the "
                               "keyspace, as asterias replica does");
        co_return json_or_error(co_await replicas.apply(change));
    }
    if (change.keyspace.empty()) co_return to_json(co_await replicas.list());
    auto members = co_await replicas.members(change.keyspace);
    if (members && !partitions.empty()) members->partitions = partitions;
    co_return json_or_error(members);
}

void print_group_members(const GroupMembers& g) {
    const auto silent = std::ranges::count_if(g.members, [](const GroupMembers::Member& m) {
        return m.is_voter() && !m.witness && m.heard != true;
    });
    std::string text = g.keyspace + ": led by node " + std::to_string(g.leader) + ", " +
                       std::to_string(g.copies) + " of " + std::to_string(g.wanted) + " replicas";
    if (silent) text += ", " + std::to_string(silent) + " not responding";
    if (!g.settled) text += ", being changed";
    std::puts(text.c_str());
    for (const GroupMembers::Member& m : g.members) {
        text = (m.match ? std::to_string(*m.match) : "?") + " of " + std::to_string(g.last);
        if (m.heard != true) text += ", not responding";
        if (m.needs_snapshot == true) text += ", needs a snapshot";
        if (m.snapshot_bytes)
            text += ", snapshot in progress: " + std::to_string(*m.snapshot_bytes) + " bytes";
        std::printf("  node %-4s %-8s %s\n", std::to_string(m.node).c_str(),
                    m.witness ? "witness" : m.role.c_str(), text.c_str());
    }
    if (!g.partitions) return;
    text = "This group has no keys. They are in the partitions";
    for (const std::string& name : *g.partitions)
        text += " " + name;
    std::puts(text.c_str());
}

void print_replicas(const json::Value& reply, const Arguments& arguments) {
    if (arguments.has("keyspace"))
        return print_group_members(admin::from_json<GroupMembers>(reply));
    const auto list = admin::from_json<admin::ReplicaList>(reply);
    for (const GroupMembers& group : list.groups)
        print_group_members(group);
    for (const auto& [keyspace, error] : list.not_asked)
        std::printf("%s: could not be asked: %s\n", keyspace.c_str(), error.c_str());
}

int replicas_exit_code(const json::Value& reply) {
    const auto list = admin::from_json<admin::ReplicaList>(reply);
    if (list.not_asked.empty()) return kDone;
    return list.groups.empty() ? kFailed : kCheckFailed;
}

// Returns one line of progress, or an empty string if no change is under way.
std::string catching_up(const GroupMembers& g, uint64_t node) {
    const GroupMembers::Member* copy = g.on(node);
    if (!copy || !copy->is_learner())
        return g.settled ? "" : "the old and the new members are confirming the change";
    std::string text = "node " + std::to_string(node) + " catches up: ";
    if (copy->needs_snapshot == true || copy->snapshot_bytes)
        text += "a snapshot is being sent to it";
    else
        text += "it has entry " + std::to_string(copy->match.value_or(0)) + " of " +
                std::to_string(g.last);
    if (copy->snapshot_bytes)
        text += ", " + std::to_string(*copy->snapshot_bytes) + " bytes so far";
    if (copy->heard != true)
        text +=
            "; it does not respond. To cancel the change, run asterias replica remove --keyspace " +
            g.keyspace + " --node " + std::to_string(node);
    return text;
}

class ReplicaRun {
public:
    // If `is_step` is true, the change is one of several and prints no outcome.
    ReplicaRun(Invocation& call, bool is_step)
        : call_(call),
          is_step_(is_step),
          change_(replica_change_of(call.arguments).value()),
          query_{{{"keyspace", change_.keyspace}}} {}

    int run() {
        if (change_.what == What::Transfer && !change_.node)
            if (const auto reply = call_.look(query_)) {
                seen_ = admin::from_json<GroupMembers>(*reply);
                leader_before_ = seen_->leader;
            }
        const auto answer = call_.submit();
        if (!answer || answer->code == kOutcomeUnknown) {
            if (answer)
                call_.caller.tell(error_in(*answer) +
                                  "; the change may continue, so the command waits for it");
            return follow("It is unknown whether the request was accepted");
        }
        if (answer->code != 200) return failed(*answer, call_.caller);
        progress_ = admin::from_text<admin::Progress>(answer->body);
        if (progress_.warning) call_.caller.tell(*progress_.warning);
        if (!progress_.done && call_.arguments.flag("no_wait")) return finish("under way");
        return follow("The request was accepted, and continues by itself");
    }

    // Returns false if the group lacks the replica to move or remove, or has the one to add.
    bool applies_to(const GroupMembers& group) const {
        if (change_.what == What::Transfer) return !change_.node || group.on(change_.node.value);
        if (change_.what == What::Add) return !reached(group);
        return group.on((change_.what == What::Remove ? change_.node : change_.from).value);
    }

private:
    using What = node::ReplicaChange::What;

    int follow(const std::string& fate) {
        const auto ended = call_.follow(query_, {.errors_break_silence = true},
                                        std::bind_front(&ReplicaRun::judge, this));
        if (ended) return *ended;
        return call_.caller.fail(
            ended.error().exit_code,
            ended.error().why + ". " + fate +
                ". To see the progress, run asterias replica list --keyspace " + change_.keyspace +
                " --node-address " + call_.address().describe());
    }
    std::optional<int> judge(const json::Value& reply) {
        const GroupMembers& group = seen_.emplace(admin::from_json<GroupMembers>(reply));
        if ((group.settled || change_.what == What::Transfer) && reached(group))
            return finish("done");
        const std::string line = catching_up(group, change_.node.value);
        if (std::exchange(told_, line) != line && !line.empty()) call_.caller.tell(line);
        idle_looks_ = group.settled && !progress_.done ? idle_looks_ + 1 : 0;
        if (idle_looks_ <= kLooksMost) return std::nullopt;
        return call_.caller.fail(
            kFailed,
            "the change was not made, because the leader changed, or the request was lost or "
            "cancelled; ask again");
    }
    bool reached(const GroupMembers& group) const {
        if (change_.what == What::Transfer)
            return change_.node ? group.leader == change_.node.value
                                : leader_before_ && group.leader != leader_before_;
        const GroupMembers::Member* copy = group.on(change_.node.value);
        if (change_.what == What::Remove) return !copy;
        return copy && copy->is_voter() &&
               (change_.what == What::Add || !group.on(change_.from.value));
    }
    int finish(const char* outcome) const {
        if (is_step_) return kDone;
        const auto group = seen_ ? std::optional(to_json(*seen_)) : std::nullopt;
        return call_.finish(
            outcome,
            json::Object().add("warning", progress_.warning.value_or("")).add("group", group));
    }

    Invocation& call_;
    const bool is_step_;
    const node::ReplicaChange change_;
    const Arguments query_;
    admin::Progress progress_;
    std::optional<GroupMembers> seen_;  // the last reply
    uint64_t leader_before_ = 0;
    std::string told_;
    int idle_looks_ = 0;
};

std::optional<GroupMembers> members_of(Invocation& call, const std::string& name) {
    const auto reply = call.look({{{"keyspace", name}}});
    return reply ? std::optional(admin::from_json<GroupMembers>(*reply)) : std::nullopt;
}

// If the keyspace has partitions, applies the change to each of them in turn.
int run_replica_change(Invocation& call) {
    TRY_OR_EXIT(call.learn_nodes());
    const std::string keyspace = call.arguments.text("keyspace");
    const auto own = members_of(call, keyspace);
    if (!own || !own->partitions) return ReplicaRun(call, false).run();
    std::vector<std::string> names = *own->partitions;
    names.push_back(keyspace);
    call.arguments.values["own_group"] = "1";
    bool has_changed = false;
    for (const std::string& name : names) {
        call.arguments.values["keyspace"] = name;
        ReplicaRun step(call, true);
        // If the change applies to no group, the last group still runs it to report the error.
        const bool may_pass = has_changed || name != keyspace;
        if (const auto group = members_of(call, name);
            may_pass && group && !step.applies_to(*group))
            continue;
        call.caller.tell("changing " + name);
        if (const int exit_code = step.run(); exit_code != kDone) return exit_code;
        has_changed = true;
    }
    return call.finish(call.arguments.flag("no_wait") ? "under way" : "done");
}

Parameter node_parameter(const char* name, const char* help, bool required = true) {
    return {.name = name, .type = Parameter::Type::Node, .help = help, .required = required};
}

Operation replica_change(const std::string& name, const char* help, const char* example,
                         std::vector<Parameter> parameters) {
    parameters.insert(parameters.begin(), {no_wait_parameter(), timeout_parameter()});
    parameters.push_back({.name = "own_group",
                          .type = Parameter::Type::Flag,
                          .help = "Change only the group of the keyspace itself, although its keys "
                                  "are in partitions",
                          .http_only = true});
    if (name != "transfer")
        parameters.insert(
            parameters.begin(),
            {.name = "force",
             .type = Parameter::Type::Flag,
             .help = "Allow a change that leaves fewer replicas than the keyspace should have, "
                     "or whose new node is not up"});
    return {.name = name,
            .help = help,
            .footer = "Example: asterias replica " + name + " --keyspace orders " + example,
            .changes = true,
            .parameters = std::move(parameters),
            .handler = answer_replica,
            .run = run_replica_change};
}

constexpr const char* kReplicaFooter =
    "A change is complete when it is committed. While a replica catches up, its progress is "
    "shown.\n"
    "Ctrl-C and --timeout end the waiting, not the change. To undo an add, use remove.\n\n"
    "These changes are refused with exit code 5, and the error says what to do instead:\n"
    "- a change that would leave no full replica, or no live majority\n"
    "- without --force: removing a live replica, if fewer remain than the keyspace began with\n"
    "  (a replica whose node is down can be removed without --force)\n"
    "- without --force: a new replica on a node that is not up\n\n"
    "Exit code 1: another change is in progress.\n"
    "Exit code 4: list could not get the state of some keyspaces.";

}  // namespace

AdminCommand replica_command() {
    return {
        .name = "replica",
        .help = "Show and change which nodes hold the replicas of a keyspace",
        .footer = kReplicaFooter,
        .rights = Rights::HttpOpen,
        .parameters = {{.name = "keyspace",
                        .help = "Name of the keyspace: `default`, `system`, or another one",
                        .required = true}},
        .operations = {
            {.name = "list",
             .help = "List the replicas of each keyspace, and how far each has caught up",
             .footer = "Example: asterias replica list --keyspace orders",
             .handler = answer_replica,
             .print = print_replicas,
             .exit_code = replicas_exit_code},
            replica_change("add", "Add a replica on another node; it votes when it has caught up",
                           "--node 4",
                           {node_parameter("node", "Number of the node"),
                            {.name = "witness",
                             .type = Parameter::Type::Flag,
                             .help = "Add a witness, which votes and holds no data"}}),
            replica_change("remove", "Remove the replica on a node", "--node 3",
                           {node_parameter("node", "Number of the node")}),
            replica_change(
                "replace", "Move a replica from one node to another, in one step",
                "--from 3 --node 4",
                {node_parameter("node", "Number of the node that receives the replica"),
                 node_parameter("from", "Number of the node that gives up its replica")}),
            replica_change(
                "transfer", "Transfer the leadership to another node", "--node 2",
                {node_parameter("node", "Number of the new leader; by default, the best other node",
                                false)})}};
}

}  // namespace asterias::app
