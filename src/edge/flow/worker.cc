// The worker fetches tasks from the store and reports their results (facet/flow/work.h).
// 1. One exchange with the store runs at a time, and carries the reports that have accumulated.
// 2. An exchange starts on a notification, when a task ends, and to renew claims. So an idle worker
//    has no timer, and a worker sends nothing while the keyspace @flows is missing.
#include "edge/shared/worker.h"

#include "edge/flow/limits.def"
#include "edge/flow/runner.h"
#include "edge/shared/drain.h"

namespace asterias::edge_flow {
namespace {

constexpr size_t kHeldBytesMost = 64 * 1024 * 1024, kReportsBytesGoal = 1024 * 1024;
constexpr size_t kTasksOfExchange = 128, kReportsOfExchange = 256, kDefinitionsKept = 64;
constexpr Duration kExchangeTime = seconds(2), kExchangeAgain = milliseconds(100);
constexpr Duration kRenewalAge = milliseconds(flow::kClaimMs / 4), kRenewalLook = kRenewalAge / 2;
const execute::StreamId kWorkerStream(UINT64_MAX - 1);  // clients' stream IDs start at 1

size_t bytes_of(const flow::Report& report) {
    return report.result ? report.result->body.size() + 512 * report.result->headers.size() : 0;
}

class FlowWorker final : public edge::NotifiedWorker {
public:
    explicit FlowWorker(edge::Gateway& gateway);

    port::Task<> close() override;

private:
    void on_notification() override { want_tasks(); }
    void on_open(KeyspaceId) override {
        is_first_ = true;
        want_tasks();
    }

    void want_tasks();
    size_t room() const;
    void exchange_soon();
    void exchange();
    void add_renewals(flow::Exchange& exchange);
    void on_exchanged(const flow::Exchange& sent, Instant sent_at, const kv::Reply& reply);
    void begin(const flow::Tasks& given, Instant claimed_at);
    void on_ended(flow::Report report, bool is_stored);
    void watch_claims();
    void drop_reports(size_t count);

    bool wants_tasks_ = false, is_first_ = true, is_exchanging_ = false, is_closing_ = false;
    bool looks_at_claims_ = false;
    std::map<flow::Claim, Instant> running_;  // the time of each claim's last renewal
    std::deque<flow::Report> reports_;
    size_t reports_bytes_ = 0;
    std::map<Bytes, std::expected<flow::Definition, json::Mistake>> definitions_;  // by source
    Runner runner_;
    edge::Timer again_{gateway_.shard}, renewal_{gateway_.shard};
    Gauge &running_gauge_, &stuck_gauge_;
    std::vector<Counter*> attempts_;  // one counter per outcome
    edge::Anchor<FlowWorker> anchor_{*this};
};

FlowWorker::FlowWorker(edge::Gateway& gateway)
    : NotifiedWorker(gateway, kv::Facet::Flows, flow::kWorkNotification),
      runner_(gateway, std::bind_front(&FlowWorker::on_ended, this)),
      running_gauge_(gateway.registry.gauge("asterias_flow_running_steps",
                                            "Steps of flows that this node is running.")),
      stuck_gauge_(gateway.registry.gauge("asterias_flow_stuck_runs",
                                          "Runs of the whole cluster that wait for an operator.")) {
    for (const std::string_view outcome : flow::kOutcomeNames)
        attempts_.push_back(&gateway.registry.counter(
            "asterias_flow_attempts_total",
            "Attempts at steps and compensations that this node has made.",
            "outcome=\"" + std::string(outcome) + "\""));
}

// If a step is not reported in time, another worker receives it when the claim expires.
port::Task<> FlowWorker::close() {
    is_closing_ = true;
    co_await edge::drain_while(
        gateway_, [this] { return !running_.empty() || !reports_.empty() || is_exchanging_; });
}

void FlowWorker::want_tasks() {
    wants_tasks_ = true;
    exchange_soon();
}

size_t FlowWorker::room() const {
    const size_t held = running_.size() + reports_.size();
    if (is_closing_ || held >= kTasksMax || runner_.held_bytes() + reports_bytes_ > kHeldBytesMost)
        return 0;
    return std::min(kTasksMax - held, kTasksOfExchange);
}

void FlowWorker::exchange_soon() {
    if (std::exchange(is_exchanging_, true)) return;
    gateway_.shard.post([self = anchor_.weak()] {
        if (self.get()) self.get()->exchange();
    });
}

void FlowWorker::add_renewals(flow::Exchange& exchange) {
    if (!std::exchange(looks_at_claims_, false)) return;
    for (const auto& [claim, renewed] : running_)
        if (gateway_.now() - renewed >= kRenewalAge) exchange.renewals.push_back(claim);
}

void FlowWorker::drop_reports(size_t count) {
    for (; count > 0; --count, reports_.pop_front())
        reports_bytes_ -= bytes_of(reports_.front());
}

void FlowWorker::exchange() {
    is_exchanging_ = false;
    if (!has_keyspace()) {
        stuck_gauge_.set(0);
        return drop_reports(reports_.size());
    }
    flow::Exchange next{.room = room(), .is_first = is_first_};
    for (size_t bytes = 0; next.reports.size() < std::min(reports_.size(), kReportsOfExchange) &&
                           bytes < kReportsBytesGoal;)
        bytes += bytes_of(next.reports.emplace_back(reports_[next.reports.size()]));
    add_renewals(next);
    // While unsubscribed, the worker requests no tasks. It asks when the subscription reopens.
    const bool asks = wants_tasks_ && next.room > 0 && is_subscribed();
    if (next.reports.empty() && next.renewals.empty() && !asks) return;
    is_exchanging_ = true;
    wants_tasks_ = is_first_ = false;
    kv::Command command = flow::command_of(next);
    gateway_.strategy.execute({std::move(command), {}, kExchangeTime, kWorkerStream},
                              [self = anchor_.weak(), sent = std::move(next),
                               at = gateway_.now()](const execute::Outcome& outcome) {
                                  if (self.get()) self.get()->on_exchanged(sent, at, outcome.reply);
                              });
}

void FlowWorker::on_exchanged(const flow::Exchange& sent, Instant sent_at, const kv::Reply& reply) {
    const auto given = kv::answer_in<flow::Tasks>(reply);
    if (!given) {
        wants_tasks_ = looks_at_claims_ = true;
        is_first_ |= sent.is_first;
        return again_.start(kExchangeAgain, [this] { exchange(); });
    }
    drop_reports(sent.reports.size());
    for (const flow::Claim& claim : sent.renewals)
        if (const auto found = running_.find(claim); found != running_.end())
            found->second = sent_at;
    stuck_gauge_.set(static_cast<int64_t>(given->stuck_runs));
    wants_tasks_ |= given->has_more;
    begin(*given, sent_at);
    is_exchanging_ = false;
    exchange_soon();
}

// Skips expired claims: after a stall, another worker may have taken or compensated the tasks.
void FlowWorker::begin(const flow::Tasks& given, Instant claimed_at) {
    if (gateway_.now() - claimed_at >= milliseconds(flow::kClaimMs)) return;
    if (definitions_.size() > kDefinitionsKept) definitions_.clear();
    for (size_t i = 0; i < given.tasks.size(); ++i) {
        const flow::Task& task = given.tasks[i];
        const Bytes& text = given.definitions.at(task.definition);
        auto known = definitions_.find(text);
        if (known == definitions_.end()) {
            const Bytes own = Bytes::copy(text.view());
            known = definitions_.emplace(own, flow::read_definition(own)).first;
        }
        running_[task.claim] = claimed_at;
        if (is_closing_)
            on_ended(flow::report_of(task.claim, flow::FlowOutcome::Busy, edge::kNotServing),
                     false);
        else if (known->second)
            runner_.run(*known->second, task,
                        i < given.traces.size() ? trace::unpack(given.traces[i]) : std::nullopt);
        else  // the definition is unreadable here, but a newer node may be able to run it
            on_ended(flow::report_of(task.claim, flow::FlowOutcome::Busy,
                                     flow::error_text(known->second.error())),
                     false);
    }
    running_gauge_.set(std::ssize(running_));
    if (!renewal_.running()) watch_claims();
}

void FlowWorker::watch_claims() {
    if (running_.empty()) return;
    renewal_.start(kRenewalLook, [this] {
        looks_at_claims_ = true;
        exchange_soon();
        watch_claims();
    });
}

void FlowWorker::on_ended(flow::Report report, bool is_stored) {
    running_.erase(report.claim);
    running_gauge_.set(std::ssize(running_));
    attempts_[std::to_underlying(report.outcome)]->add();
    if (!is_stored) reports_bytes_ += bytes_of(reports_.emplace_back(std::move(report)));
    exchange_soon();
}

}  // namespace

std::unique_ptr<edge::Worker> make_worker(edge::Gateway& gateway) {
    return std::make_unique<FlowWorker>(gateway);
}

}  // namespace asterias::edge_flow
