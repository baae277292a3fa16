#include "tool/dev/dev_faults.h"

#include <algorithm>
#include <cstdio>
#include <fstream>

namespace asterias::app {

Faults::Faults(LocalCluster& cluster) : cluster_(cluster) {
    for (size_t i = 0; i < cluster.size(); ++i)
        nodes_.push_back({cluster.number(i), Wish::Run});
}

void Faults::lift() {
    cuts_.clear();
    for (size_t i = 0; i < nodes_.size(); ++i) {
        cluster_.carry_on(i);
        std::remove(cluster_.cut_links_file(i).c_str());
    }
}

Result<size_t> Faults::index_of(const std::string& name, const std::string& text) const {
    std::string known;
    for (size_t i = 0; i < nodes_.size(); ++i) {
        if (std::to_string(number(i)) == text) return i;
        known += std::to_string(number(i)) + ", ";
    }
    return fail(Errc::InvalidArgument, name + " must be one of " + known + "not '" + text + "'");
}

Result<Faults::Order> Faults::parse(std::map<std::string, std::string> query) const {
    const std::map<std::string, Op> ops = {
        {"kill", Op::Kill},       {"stop", Op::Stop},     {"freeze", Op::Freeze}, {"cut", Op::Cut},
        {"restart", Op::Restart}, {"resume", Op::Resume}, {"heal", Op::Heal}};
    const auto op = ops.find(query["op"]);
    if (op == ops.end())
        return fail(
            Errc::InvalidArgument,
            "op must be kill, stop, restart, freeze, resume, cut, heal, check or finish, not '" +
                query["op"] + "'");
    Order order{op->second, TRY(index_of("node", query["node"]))};
    if (order.op != Op::Cut && order.op != Op::Heal) return order;
    order.other = TRY(index_of("other", query["other"]));
    if (order.other == order.node)
        return fail(Errc::InvalidArgument, "node and other must be different nodes");
    return order;
}

Result<std::string> Faults::apply(const Order& order) {
    if (order.op == Op::Cut || order.op == Op::Heal) return change_link(order);
    const size_t i = order.node;
    const std::string name = "node " + std::to_string(number(i));
    Wish& wish = nodes_[i].wish;
    if (!cluster_.running(i)) {
        if (cluster_.started_elsewhere(i))
            return fail(
                Errc::Conflict,
                name + " was started outside asterias dev. Stop it there, and restart it here");
        if (order.op != Op::Restart)
            return fail(Errc::Conflict, name + " is not running. Restart it first");
        TRY(cluster_.spawn(i));
        wish = Wish::Run;
        return "You restarted " + name;
    }
    if (order.op == Op::Kill) {
        cluster_.kill_hard(i);
        wish = Wish::End;
        return "You killed " + name + " (SIGKILL)";
    }
    if (order.op == Op::Stop || order.op == Op::Restart) {
        if (process(i) != "stopping") cluster_.terminate(i);
        wish = order.op == Op::Stop ? Wish::End : Wish::Restart;
        return (order.op == Op::Stop ? "You stopped " : "You restarted ") + name + " (SIGTERM)";
    }
    if (process(i) == "stopping") return fail(Errc::Conflict, name + " is stopping");
    if (order.op == Op::Freeze) {
        cluster_.pause(i);
        wish = Wish::Freeze;
        return "You froze " + name + " (SIGSTOP)";
    }
    cluster_.carry_on(i);
    wish = Wish::Run;
    return "You resumed " + name;
}

Result<std::string> Faults::change_link(const Order& order) {
    const Link link{std::min(order.node, order.other), std::max(order.node, order.other)};
    if (order.op == Op::Cut)
        cuts_.insert(link);
    else
        cuts_.erase(link);
    for (const size_t end : link)
        TRY(write_cuts(end));
    return std::string(order.op == Op::Cut ? "You cut" : "You healed") +
           " the link between nodes " + std::to_string(number(link[0])) + " and " +
           std::to_string(number(link[1]));
}

// The file is replaced in one step: a node that read it half written would heal its links.
Result<void> Faults::write_cuts(size_t node) const {
    const std::string file = cluster_.cut_links_file(node), draft = file + ".tmp";
    std::ofstream out(draft);
    for (const auto& [a, b] : cuts_)
        if (a == node || b == node) out << cluster_.peer(a == node ? b : a).describe() << '\n';
    out.close();
    if (!out || std::rename(draft.c_str(), file.c_str()) != 0)
        return fail(Errc::Io, "cannot write " + file);
    return {};
}

std::vector<std::string> Faults::reap() {
    std::vector<std::string> unexpected;
    for (size_t i = 0; i < nodes_.size(); ++i) {
        const bool told = process(i) == "stopping";
        std::string ended = cluster_.ended_child(i);
        if (ended.empty()) continue;
        if (!told) unexpected.push_back(std::move(ended));
        if (nodes_[i].wish != Wish::Restart) continue;
        if (const auto started = apply({Op::Restart, i}); !started)
            unexpected.push_back(started.error().context);
    }
    return unexpected;
}

std::string_view Faults::process(size_t node) const {
    if (!cluster_.running(node)) return "ended";
    if (nodes_[node].wish == Wish::Run) return "running";
    return nodes_[node].wish == Wish::Freeze ? "frozen" : "stopping";
}

bool Faults::all_died() const {
    return cluster_.running_count() == 0 && std::ranges::count(nodes_, Wish::End, &Node::wish) == 0;
}

}  // namespace asterias::app
