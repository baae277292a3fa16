#include "tool/dev/faults.h"

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>

#include "base/ascii.h"
#include "base/text.h"
#include "base/units/units.h"
#include "wire/text.h"

namespace asterias::app {
namespace {

using Op = Faults::Op;

struct OpRow {
    std::string_view name;
    Op op;
    const char* value = nullptr;  // describes the value, if the operation takes one
    int64_t least = 0, most = 0;
};
constexpr int64_t kShiftMsMax = std::chrono::days(3650) / milliseconds(1);
constexpr OpRow kOpRows[] = {
    {"kill", Op::Kill},
    {"stop", Op::Stop},
    {"restart", Op::Restart},
    {"freeze", Op::Freeze},
    {"resume", Op::Resume},
    {"cut", Op::Cut},
    {"delay", Op::Delay, "a time from 0 to 1min, such as 100ms", 0, 60'000},
    {"throttle", Op::Throttle, "a size from 1KiB to 10GiB for each second, such as 1MiB", 1024,
     int64_t{10} << 30},
    {"clock", Op::Clock, "a time of up to 3650d, such as 90s or -2h", -kShiftMsMax, kShiftMsMax},
    {"slow-disk", Op::SlowDisk, "a time from 0 to 1min, such as 200ms", 0, 60'000},
    {"fill-disk", Op::FillDisk},
    {"heal", Op::Heal},
};

bool is_for_links(Op op) { return op == Op::Cut || op == Op::Delay || op == Op::Throttle; }

Result<int64_t> value_for(const OpRow& row, const std::string& text) {
    const std::string name(row.name);
    if (!row.value && text.empty()) return 0;
    if (!row.value) return fail(Errc::InvalidArgument, name + " takes no value");
    const bool is_negative = text.starts_with('-');
    const std::string amount = text.substr(is_negative || text.starts_with('+'));
    const auto size = row.op == Op::Throttle ? units::bytes_of(amount) : units::millis_of(amount);
    if (size && *size <= static_cast<uint64_t>(row.most)) {
        const int64_t value = static_cast<int64_t>(*size) * (is_negative ? -1 : 1);
        if (value >= row.least) return value;
    }
    return fail(Errc::InvalidArgument,
                name + " takes as its value " + row.value + ", not '" + text + "'");
}

std::string signed_time(int64_t millis) {
    return (millis < 0 ? "-" : "") + units::text_of_time(std::abs(millis));
}

}  // namespace

Faults::Faults(LocalCluster& cluster) : cluster_(cluster) {
    for (size_t i = 0; i < cluster.size(); ++i)
        nodes_.push_back({.number = cluster.number(i)});
}

Result<std::set<size_t>> Faults::nodes_named(const std::string& name,
                                             const std::string& text) const {
    const Regions& regions = cluster_.regions();
    std::set<size_t> found;
    for (std::string_view rest = text; found.empty() || !rest.empty();) {
        const std::string word = lower_case(wire::take_until(rest, ','));
        bool is_known = false;
        for (size_t i = 0; i < nodes_.size() && !word.empty(); ++i)
            if (word == "all" || word == std::to_string(number(i)) ||
                word == regions.region_of(i)) {
                found.insert(i);
                is_known = true;
            }
        if (is_known) continue;
        std::string known;
        for (const Node& node : nodes_)
            known += std::to_string(node.number) + ", ";
        for (const std::string& region : regions.names())
            known += region + ", ";
        return fail(Errc::InvalidArgument,
                    name + " must be one of " + known + "all, not '" + word + "'");
    }
    return found;
}

Result<Faults::Order> Faults::parse(std::map<std::string, std::string> query) const {
    const OpRow* row = std::ranges::find(kOpRows, query["op"], &OpRow::name);
    if (row == std::end(kOpRows))
        return fail(Errc::InvalidArgument, "op must be " + join_text(kOpRows, ", ", &OpRow::name) +
                                               ", check or finish, not '" + query["op"] + "'");
    if (row->op == Op::Heal) query.emplace("node", "all");
    Order order{.op = row->op, .nodes = TRY(nodes_named("node", query["node"]))};
    order.value = TRY(value_for(*row, query["value"]));
    if (query.contains("other") && (is_for_links(order.op) || order.op == Op::Heal))
        order.others = TRY(nodes_named("other", query["other"]));
    if ((is_for_links(order.op) || !order.others.empty()) && links_of(order).empty())
        return fail(Errc::InvalidArgument,
                    nodes_.size() == 1
                        ? "a cluster of one node has no links. Start asterias dev with --nodes 3"
                        : "the two ends of a link must be different nodes");
    return order;
}

std::string Faults::name_of(const std::set<size_t>& nodes) const {
    if (nodes.size() == 1) return "node " + std::to_string(number(*nodes.begin()));
    if (nodes.size() == nodes_.size()) return "all nodes";
    const std::string region = cluster_.regions().region_of(*nodes.begin());
    if (nodes_named("", region) == nodes) return "the region " + region;
    return "nodes " +
           join_text(nodes, ", ", [this](size_t i) { return std::to_string(number(i)); });
}

// Without `others`, these are the links that leave the nodes, or all links if all nodes are named.
std::set<Faults::Link> Faults::links_of(const Order& order) const {
    std::set<Link> links;
    for (const size_t a : order.nodes)
        for (size_t b = 0; b < nodes_.size(); ++b) {
            const bool is_outside = !order.nodes.contains(b) || order.nodes.size() == nodes_.size();
            if (a != b && (order.others.empty() ? is_outside : order.others.contains(b)))
                links.insert({std::min(a, b), std::max(a, b)});
        }
    return links;
}

std::string Faults::name_of_links(const Order& order) const {
    const std::set<Link> links = links_of(order);
    if (links.size() == 1)
        return "the link between nodes " + std::to_string(number(links.begin()->front())) +
               " and " + std::to_string(number(links.begin()->back()));
    if (order.others.empty() && order.nodes.size() == nodes_.size()) return "all links";
    return "the links between " + name_of(order.nodes) + " and " +
           (order.others.empty() ? "the other nodes" : name_of(order.others));
}

Result<std::string> Faults::apply(const Order& order) {
    std::string done = TRY(change(order));
    TRY(write_files());
    return done;
}

Result<std::string> Faults::change(const Order& order) {
    const auto set = [&](auto Node::* member, auto value) {
        for (const size_t i : order.nodes)
            nodes_[i].*member = value;
        return name_of(order.nodes);
    };
    const std::string time = signed_time(order.value);
    if (order.op == Op::Clock)
        return "You shifted the clock of " + set(&Node::clock_ms, order.value) + " by " + time;
    if (order.op == Op::SlowDisk)
        return "You slowed each sync of " + set(&Node::sync_ms, order.value) + " by " + time;
    if (order.op == Op::FillDisk) return "You filled the disk of " + set(&Node::is_disk_full, true);
    if (order.op == Op::Heal) return heal(order);
    if (is_for_links(order.op)) return change_links(order);
    return change_processes(order);
}

std::string Faults::change_links(const Order& order) {
    for (const Link& link : links_of(order)) {
        if (order.op == Op::Cut) links_[link].is_cut = true;
        if (order.op == Op::Delay) links_[link].delay_ms = order.value;
        if (order.op == Op::Throttle) links_[link].bytes_per_second = order.value;
    }
    const std::string links = name_of_links(order);
    if (order.op == Op::Cut) return "You cut " + links;
    if (order.op == Op::Delay) return "You delayed " + links + " by " + signed_time(order.value);
    return "You throttled " + links + " to " + units::text_of_bytes(order.value) + "/s";
}

// Of several nodes, those that have ended already are passed over.
Result<std::string> Faults::change_processes(const Order& order) {
    const Op op = order.op;
    std::set<size_t> nodes;
    for (const size_t i : order.nodes) {
        if (cluster_.started_elsewhere(i))
            return fail(Errc::Conflict, name_of({i}) +
                                            " was started outside asterias dev. Stop it there, "
                                            "and restart it here");
        if (process(i) == "stopping" && (op == Op::Freeze || op == Op::Resume))
            return fail(Errc::Conflict, name_of({i}) + " is stopping");
        if (cluster_.running(i) || op == Op::Restart) nodes.insert(i);
    }
    if (nodes.empty())
        return fail(Errc::Conflict,
                    name_of({*order.nodes.begin()}) + " is not running. Restart it first");
    const bool is_running = cluster_.running(*nodes.begin());
    // No node may react to the end of another one.
    if (op == Op::Kill)
        for (const size_t i : nodes)
            ::kill(cluster_.pid(i), SIGKILL);
    for (const size_t i : nodes)
        TRY(change_process(op, i));
    const std::string name = name_of(nodes);
    if (op == Op::Kill) return "You killed " + name + " (SIGKILL)";
    if (op == Op::Stop) return "You stopped " + name + " (SIGTERM)";
    if (op == Op::Restart) return "You restarted " + name + (is_running ? " (SIGTERM)" : "");
    return op == Op::Freeze ? "You froze " + name + " (SIGSTOP)" : "You resumed " + name;
}

Result<> Faults::change_process(Op op, size_t node) {
    Wish& wish = nodes_[node].wish;
    if (!cluster_.running(node)) {
        TRY(cluster_.spawn(node));
        wish = Wish::Run;
    } else if (op == Op::Kill) {
        cluster_.kill_hard(node);
        wish = Wish::End;
    } else if (op == Op::Stop || op == Op::Restart) {
        if (process(node) != "stopping") cluster_.terminate(node);
        wish = op == Op::Stop ? Wish::End : Wish::Restart;
    } else if (op == Op::Freeze) {
        cluster_.pause(node);
        wish = Wish::Freeze;
    } else {
        cluster_.carry_on(node);
        wish = Wish::Run;
    }
    return {};
}

Result<std::string> Faults::heal(const Order& order) {
    if (!order.others.empty()) {
        for (const Link& link : links_of(order))
            links_.erase(link);
        return "You healed " + name_of_links(order);
    }
    std::erase_if(links_, [&](const auto& each) {
        return order.nodes.contains(each.first[0]) || order.nodes.contains(each.first[1]);
    });
    for (const size_t i : order.nodes) {
        nodes_[i].clock_ms = nodes_[i].sync_ms = 0;
        nodes_[i].is_disk_full = false;
    }
    TRY(write_files());  // a node that starts must not find its earlier faults
    for (const size_t i : order.nodes) {
        if (process(i) == "frozen") TRY(change_process(Op::Resume, i));
        if (nodes_[i].wish == Wish::End && !cluster_.started_elsewhere(i))
            TRY(change_process(Op::Restart, i));
    }
    return "You healed " + name_of(order.nodes);
}

std::string Faults::lines_of(size_t node) const {
    std::string lines;
    for (size_t other = 0; other < nodes_.size(); ++other) {
        const auto found = links_.find({std::min(node, other), std::max(node, other)});
        if (found == links_.end()) continue;
        const LinkFaults& link = found->second;
        const std::string to = cluster_.peer(other).describe();
        if (link.is_cut) lines += to + "\n";
        if (link.delay_ms > 0) lines += cluster_.delay_line(node, other, link.delay_ms);
        if (link.bytes_per_second > 0)
            lines += "throttle " + to + " " + std::to_string(link.bytes_per_second) + "\n";
    }
    const Node& own = nodes_[node];
    if (own.clock_ms != 0) lines += "clock " + signed_time(own.clock_ms) + "\n";
    if (own.sync_ms != 0) lines += "slow-disk " + signed_time(own.sync_ms) + "\n";
    if (own.is_disk_full) lines += "fill-disk\n";
    return lines;
}

// The number keeps the confirmation of an earlier, equal text from counting.
Result<> Faults::write_files() {
    for (size_t i = 0; i < nodes_.size(); ++i) {
        std::string lines = lines_of(i);
        if (lines == nodes_[i].lines) continue;
        TRY(cluster_.write_faults(i, lines + "# " + std::to_string(++files_written_) + "\n"));
        nodes_[i].lines = std::move(lines);
    }
    return {};
}

std::optional<size_t> Faults::lagging_node() const {
    for (size_t i = 0; i < nodes_.size(); ++i)
        if (process(i) == "stopping" || (process(i) == "running" && !cluster_.obeys_faults(i)))
            return i;
    return std::nullopt;
}

void Faults::lift() {
    links_.clear();
    for (size_t i = 0; i < nodes_.size(); ++i) {
        cluster_.carry_on(i);
        std::remove(cluster_.faults_file(i).c_str());
    }
}

std::vector<std::string> Faults::reap() {
    std::vector<std::string> unexpected;
    for (size_t i = 0; i < nodes_.size(); ++i) {
        const bool told = process(i) == "stopping";
        std::string ended = cluster_.ended_child(i);
        if (ended.empty()) continue;
        if (!told) unexpected.push_back(std::move(ended));
        if (nodes_[i].wish != Wish::Restart) continue;
        if (const auto started = apply({Op::Restart, {i}}); !started)
            unexpected.push_back(started.error().context);
    }
    return unexpected;
}

std::string_view Faults::process(size_t node) const {
    if (!cluster_.running(node)) return "ended";
    if (nodes_[node].wish == Wish::Run) return "running";
    return nodes_[node].wish == Wish::Freeze ? "frozen" : "stopping";
}

std::vector<Faults::Link> Faults::cuts() const {
    std::vector<Link> all;
    for (const auto& [ends, link] : links_)
        if (link.is_cut) all.push_back(ends);
    return all;
}

json::Array Faults::to_json() const {
    json::Array all;
    const auto fault = [this](std::string_view name, size_t node) {
        return json::Object().add("fault", name).add("node", number(node));
    };
    for (size_t i = 0; i < nodes_.size(); ++i) {
        const Node& node = nodes_[i];
        if (node.wish == Wish::End) all.add(fault("down", i));
        if (process(i) == "frozen") all.add(fault("freeze", i));
        if (node.clock_ms != 0) all.add(fault("clock", i).add("value", signed_time(node.clock_ms)));
        if (node.sync_ms != 0)
            all.add(fault("slow-disk", i).add("value", signed_time(node.sync_ms)));
        if (node.is_disk_full) all.add(fault("fill-disk", i));
    }
    for (const auto& [ends, link] : links_) {
        const auto of_link = [&](std::string_view name) {
            return fault(name, ends[0]).add("other", number(ends[1]));
        };
        if (link.is_cut) all.add(of_link("cut"));
        if (link.delay_ms > 0) all.add(of_link("delay").add("value", signed_time(link.delay_ms)));
        if (link.bytes_per_second > 0)
            all.add(of_link("throttle")
                        .add("value", units::text_of_bytes(link.bytes_per_second) + "/s"));
    }
    return all;
}

bool Faults::all_died() const {
    return cluster_.running_count() == 0 && std::ranges::count(nodes_, Wish::End, &Node::wish) == 0;
}

}  // namespace asterias::app
