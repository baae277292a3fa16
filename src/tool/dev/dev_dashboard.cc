#include "tool/dev/dev_dashboard.h"

#include <algorithm>
#include <cstdio>
#include <numeric>
#include <set>
#include <vector>

#include "client/console/manual.h"
#include "edge/dashboard/files.h"
#include "edge/http/route.h"
#include "edge/shared/http_client.h"
#include "port/co_try.h"
#include "port/net.h"
#include "port/shard.h"
#include "wire/json/writer.h"

namespace asterias::app {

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
    door.add({"/v1/dev", "GET, POST", Rule::Operator,
              [this](Request& r) { return r.changes() ? obey(r.query) : show(); }});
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
        reap();
        record_availability();
        if (door_.events().viewers() > 0) door_.events().publish("dev", state_json().text());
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

void DevDashboard::reap() {
    for (const std::string& ended : faults_.reap()) {
        std::fprintf(stderr, "asterias dev: %s\n", ended.c_str());
        sampler_.note({"critical", ended.substr(0, ended.find('\n'))});
    }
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

port::Task<edge_http::Response> DevDashboard::show() const {
    co_return edge_http::json_response(state_json().text());
}

port::Task<edge_http::Response> DevDashboard::obey(std::map<std::string, std::string> query) {
    json::Object outcome;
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
        const auto done = co_await inject(*order, query["checker"] != "no");
        if (!done) {
            const Errc code = done.error().code;
            co_return edge_http::problem(code == Errc::Conflict  ? 409
                                         : code == Errc::Timeout ? 504
                                                                 : 503,
                                         done.error().context);
        }
        outcome.add("done", *done);
    }
    door_.events().publish("dev", state_json().text());
    co_return edge_http::json_response(outcome.merge(state_json()).text());
}

port::Task<Result<std::string>> DevDashboard::inject(Faults::Order order, bool is_checked) {
    if (is_checked && order.harms() && cluster_.running(*order.nodes.begin()) && start_checker())
        warm_ = shard_.clock().now() + kWarmUp;
    if (shard_.clock().now() < warm_) co_await port::sleep(shard_, warm_ - shard_.clock().now());
    if (stopping_) co_return fail(Errc::Closed, "asterias dev is stopping");
    const std::string done = CO_TRY(faults_.apply(order));
    if (checker_) checker_->mark();
    sampler_.note({"action", done});
    CO_TRY(co_await wait_until_in_force(std::move(order)));
    co_return done;
}

// After a heal of nodes, these nodes also answer. If no fault is left, all nodes are ready.
port::Task<Result<>> DevDashboard::wait_until_in_force(Faults::Order order) {
    constexpr Duration kPause = milliseconds(10);
    const Instant deadline = shard_.clock().now() + kOrderTime;
    const bool is_whole = faults_.to_json().empty();
    const Forwarded probe{"GET", is_whole ? "/readyz" : "/livez", {}, kWhyTime};
    std::vector<size_t> unproven;
    if (order.op == Faults::Op::Heal && order.others.empty())
        for (size_t i = 0; i < cluster_.size(); ++i)
            if (is_whole || order.nodes.contains(i)) unproven.push_back(i);
    while (!stopping_) {
        reap();
        std::optional<size_t> late = faults_.lagging_node();
        while (!late && !unproven.empty()) {
            const size_t node = unproven.back();
            const std::vector<port::Address> door{cluster_.http(node)};
            const auto answer = co_await forward_to(shard_, door, probe);
            if (answer.code < 500 || faults_.process(node) != "running")
                unproven.pop_back();
            else
                late = node;
        }
        if (!late) co_return Result<>();
        if (shard_.clock().now() > deadline)
            co_return fail(Errc::Timeout,
                           "node " + std::to_string(faults_.number(*late)) +
                               " has not carried out the change yet. Read its log: " +
                               cluster_.directory(*late) + "/log");
        co_await port::sleep(shard_, kPause);
    }
    co_return fail(Errc::Closed, "asterias dev is stopping");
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

json::Object DevDashboard::state_json() const {
    json::Array nodes;
    for (size_t i = 0; i < cluster_.size(); ++i)
        nodes.add(json::Object()
                      .add("node", faults_.number(i))
                      .add("region", cluster_.regions().region_of(i))
                      .add("process", faults_.process(i))
                      .add("availability", availability_[i].marks));
    const auto link = [this](const Faults::Link& ends) {
        return json::Array().add(faults_.number(ends[0])).add(faults_.number(ends[1]));
    };
    return json::Object()
        .add("nodes", nodes)
        .add("cuts", json::Array::of(faults_.cuts(), link))
        .add("faults", faults_.to_json())
        .add("checker", checker_json(figures()))
        .add("trial", trial_ ? trial_->to_json() : json::Object().add("state", "idle"));
}

}  // namespace asterias::app
