#include "tool/dev/dev_dashboard.h"

#include <algorithm>
#include <cstdio>
#include <fstream>
#include <numeric>
#include <vector>

#include "client/console/manual.h"
#include "edge/dashboard/files.h"
#include "edge/http/route.h"
#include "edge/shared/http_client.h"
#include "port/net.h"
#include "port/shard.h"
#include "wire/json/writer.h"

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

// `asterias dev` passes a request of its dashboard on to one of its nodes.
struct Forwarded {
    std::string method, target;
    Bytes body;
    Duration timeout;
    std::string authorization{};  // the value of that header, or empty
};

namespace {

constexpr size_t kForwardedBytesMost = size_t{1} << 30;

using edge_http::Request;
using edge_http::Rule;

constexpr Duration kTick = milliseconds(250);
constexpr size_t kMarks = 80;
constexpr Duration kWarmUp = milliseconds(750);  // a fault needs writes that it could lose
constexpr Duration kOrderTime = seconds(20), kWhyTime = seconds(3);

json::Object checker_json(const Checker::Figures& f) {
    constexpr std::string_view kStates[] = {"idle", "running", "finishing", "finished"};
    return json::Object()
        .add("state", kStates[static_cast<size_t>(f.state)])
        .add("acknowledged", std::reduce(f.acknowledged.begin(), f.acknowledged.end()))
        .add("refused", f.refused)
        .add("unknown", f.unknown)
        .add("verified", f.verdict.verified)
        .add("lost", f.verdict.lost)
        .add("wrong", f.verdict.wrong)
        .add("current", f.current)
        .add("gap_ms", f.gap / milliseconds(1));
}

// Asks the first of `nodes` that accepts a connection, for an answer in JSON. The request is sent
// once at most: 503 says that it was not, 504 that no answer came. `shard` outlives the task.
// libcurl is not used, because it would block the shard.
port::Task<edge_http::Response> forward_to(port::Shard& shard, std::vector<port::Address> nodes,
                                           Forwarded request) {
    for (const auto& node : nodes) {
        auto connection = co_await shard.net().connect(node, "", seconds(1));
        if (!connection) continue;
        edge::HttpClient::Request sent{
            .method = request.method,
            .target = request.target,
            .headers = {{"Host", node.describe()}, {"Connection", "close"}},
            .body = request.body,
            .limits = {.total_bytes = kForwardedBytesMost},
            .timeout = request.timeout};
        if (!request.authorization.empty())
            sent.headers.emplace_back("Authorization", request.authorization);
        edge::HttpClient client(shard, std::move(*connection));
        const http::Response answer = co_await client.send(std::move(sent));
        if (answer.failure)
            co_return edge_http::problem(
                504, "the node at " + node.describe() +
                         " did not answer. A change may or may not take effect");
        auto response = edge_http::json_response(answer.body.str(), answer.status);
        if (response.code >= 400) response.type = edge_http::kProblem;
        co_return response;
    }
    co_return edge_http::problem(503, "nothing was done: no node is running. Restart one");
}

}  // namespace

DevDashboard::DevDashboard(port::Shard& shard, LocalCluster& cluster, edge_http::Door& door)
    : shard_(shard),
      cluster_(cluster),
      door_(door),
      faults_(cluster),
      availability_(cluster.size()),
      due_(shard),
      sampler_(shard, *this, door.events()) {
    dashboard::serve_files(door, installed_manual());
    door.add({"/v1/dev", "POST", Rule::Operator, [this](Request& r) { return obey(r.query); }});
    const auto pass_on = [this](Request& r) {
        return forward_to(shard_, best_nodes(),
                          {r.changes() ? "POST" : "GET", std::string(r.target), r.body, kOrderTime,
                           std::string(r.header("authorization").value_or(""))});
    };
    door.add({"/v1/admin/*", "GET, POST", Rule::Operator, pass_on});
    for (const char* path : {"/v1/command", "/v1/transaction", "/v1/login"})
        door.add({path, "POST", Rule::Data, pass_on});
    for (const char* path : {"/v1/whoami", "/v1/file/link", "/v1/file/rules", "/v1/queue/consumers",
                             "/v1/queue/bindings"})
        door.add({path, "GET", Rule::Data, pass_on});
    door.add({"/v1/login/oidc", "GET, POST", Rule::Login, pass_on});
    sampler_.note({"good", "The cluster started"});
}

port::Task<bool> DevDashboard::run() {
    while (!stopping_ && !faults_.all_died()) {
        const auto timer = shard_.timers().after(kTick, [this] { due_.notify(); });
        co_await due_.wait();
        shard_.timers().cancel(timer);
        for (const std::string& ended : faults_.reap()) {
            std::fprintf(stderr, "asterias dev: %s\n", ended.c_str());
            sampler_.note({"critical", ended.substr(0, ended.find('\n'))});
        }
        record_availability();
        if (door_.events().viewers() > 0) door_.events().publish("dev", state_json());
    }
    const bool told = std::exchange(stopping_, true);
    faults_.lift();
    if (trial_) trial_->finish();
    checker_.reset();
    trial_.reset();
    cluster_.stop();
    co_await sampler_.close();
    co_await door_.close();
    co_return told;
}

void DevDashboard::stop() {
    stopping_ = true;
    due_.notify();
}

port::Task<dashboard::Source::Plan> DevDashboard::plan(bool) {
    std::set<port::Address> peers;
    // A node may have joined that this process did not start.
    for (const auto& [number, node] : sampler_.latest().nodes)
        if (const auto peer = port::Address::parse(node.member.peer)) peers.insert(*peer);
    for (size_t i = 0; i < cluster_.size(); ++i) {
        if (faults_.process(i) == "frozen")
            peers.erase(cluster_.peer(i));
        else
            peers.insert(cluster_.peer(i));
    }
    co_return Plan{{}, {peers.begin(), peers.end()}};
}

port::Task<Result<std::string>> DevDashboard::why() {
    const auto answer = co_await forward_to(shard_, best_nodes(), {"GET", "/v1/why", {}, kWhyTime});
    if (answer.code != 200) co_return fail(Errc::Unavailable, answer.body.str());
    const std::string_view text = answer.body.view();
    co_return std::string(text.substr(0, text.find('\n')));
}

// First the nodes that answered lately, and among them those with the fewest cut links.
std::vector<port::Address> DevDashboard::best_nodes() const {
    std::set<std::tuple<bool, size_t, port::Address>> ranked;
    for (size_t i = 0; i < cluster_.size(); ++i) {
        if (faults_.process(i) == "frozen" || faults_.process(i) == "stopping") continue;
        size_t cuts = 0;
        for (const auto& [a, b] : faults_.cuts())
            cuts += a == i || b == i;
        ranked.emplace(!sampler_.latest().reports.contains(faults_.number(i)), cuts,
                       cluster_.http(i));
    }
    std::vector<port::Address> nodes;
    nodes.reserve(ranked.size());
    for (const auto& [silent, cuts, address] : ranked)
        nodes.push_back(address);
    return nodes;
}

std::vector<port::Address> DevDashboard::redis_ports() const {
    std::vector<port::Address> nodes(cluster_.size());
    for (size_t i = 0; i < nodes.size(); ++i)
        nodes[i] = cluster_.resp(i);
    return nodes;
}

void DevDashboard::start_trial() {
    if (stopping_ || (trial_ && !trial_->is_finished())) return;
    const auto run = static_cast<uint32_t>(shard_.entropy().next());
    trial_ = std::make_unique<ModeTrial>(redis_ports(), std::to_string(run));
    sampler_.note({"note", "Clients began to write to a keyspace of each mode"});
}

// False if one is at work already.
bool DevDashboard::start_checker() {
    if (stopping_ || (checker_ && figures().state != Checker::State::Finished)) return false;
    // A late write of an earlier run must not reach the lists of this one.
    const std::string run = std::to_string(static_cast<uint32_t>(shard_.entropy().next()));
    checker_ = std::make_unique<Checker>(redis_ports(), "asterias-checker-" + run + "-");
    availability_.assign(cluster_.size(), {});
    sampler_.note({"note", "The checker began to write"});
    return true;
}

port::Task<edge_http::Response> DevDashboard::obey(std::map<std::string, std::string> query) {
    if (query["op"] == "check") {
        start_checker();
    } else if (query["op"] == "finish") {
        if (checker_) checker_->finish();
    } else if (query["op"] == "compare") {
        start_trial();
    } else if (query["op"] == "rest") {
        if (trial_) trial_->finish();
    } else {
        const auto order = faults_.parse(query);
        if (!order) co_return edge_http::problem(400, order.error().context);
        if (order->harms() && cluster_.running(order->node) && start_checker())
            warm_ = shard_.clock().now() + kWarmUp;
        if (shard_.clock().now() < warm_)
            co_await port::sleep(shard_, warm_ - shard_.clock().now());
        if (stopping_) co_return edge_http::problem(503, "asterias dev is stopping");
        const auto done = faults_.apply(*order);
        if (!done)
            co_return edge_http::problem(done.error().code == Errc::Conflict ? 409 : 503,
                                         done.error().context);
        if (checker_) checker_->mark();
        sampler_.note({"action", *done});
    }
    door_.events().publish("dev", state_json());
    co_return edge_http::json_response(state_json());
}

void DevDashboard::record_availability() {
    const Checker::Figures now = figures();
    for (size_t i = 0; i < availability_.size(); ++i) {
        auto& [before, marks] = availability_[i];
        if (now.state != Checker::State::Running || (marks.empty() && now.acknowledged[i] == 0))
            marks += ' ';
        else
            marks += std::exchange(before, now.acknowledged[i]) < now.acknowledged[i] ? '+' : '-';
        if (marks.size() > kMarks) marks.erase(0, 1);
    }
}

std::string DevDashboard::state_json() const {
    json::Array nodes;
    for (size_t i = 0; i < cluster_.size(); ++i)
        nodes.add(json::Object()
                      .add("node", faults_.number(i))
                      .add("process", faults_.process(i))
                      .add("availability", availability_[i].marks));
    const auto link = [this](const Faults::Link& ends) {
        return json::Array().add(faults_.number(ends[0])).add(faults_.number(ends[1]));
    };
    return json::Object()
        .add("nodes", nodes)
        .add("cuts", json::Array::of(faults_.cuts(), link))
        .add("checker", checker_json(figures()))
        .add("trial", trial_ ? trial_->to_json() : json::Object().add("state", "idle"))
        .text();
}

}  // namespace asterias::app
