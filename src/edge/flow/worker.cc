// The worker fetches tasks from the store and reports their results (facet/flow/work.h).
// 1. One exchange with the store runs at a time, and carries the reports that have accumulated.
// 2. An exchange starts on a notification, when a task ends, and to renew claims. So an idle worker
//    has no timer, and a worker sends nothing while the keyspace @flows is missing.
#include "edge/shared/worker.h"

#include <algorithm>
#include <deque>
#include <map>
#include <ranges>
#include <set>

#include "edge/flow/limits.def"
#include "edge/shared/drain.h"
#include "edge/shared/gateway.h"
#include "facet/flow/tasks.h"

namespace asterias::edge_flow {

// Runs tasks through the gateway, with the present rights of their owners.
// A transaction locks its keys for two commits, and one with a queue locks all queues. So a node
// runs one transaction at a time on a key, and the steps of one user that wait meanwhile share the
// next one. A hot key thus serves many steps with each commit, in the order in which they came.
// Threading: one shard.
class Runner {
public:
    // Called once for each task, perhaps inside run(). `is_stored`: the store knows it already.
    using Ended = std::function<void(flow::Report report, bool is_stored)>;
    Runner(edge::Gateway& gateway, Ended ended) : gateway_(gateway), ended_(std::move(ended)) {}

    // Each attempt is a child of `parent`, and passes the trace on to its calls and messages.
    void run(const flow::Definition& definition, const flow::Task& task,
             std::optional<trace::Context> parent);
    // The memory of the commands that are not answered.
    size_t held_bytes() const { return held_bytes_; }

private:
    struct Job {
        flow::Claim claim;
        flow::Owner owner;
        std::vector<flow::Words> commands;
        size_t bytes = 0;
        bool may_share = true;  // its transaction
        edge::Span span{};
        std::vector<edge::Span> sends{};
    };

    void carry_trace(Job& job, trace::IfOwn own);
    // Nothing if the user is gone or turned off.
    std::optional<edge::Call> call_of(std::span<const Job> jobs) const;
    void call_service(Job job, const flow::Task& task);
    void commit_or_wait(Job job);
    void commit(std::vector<Job> jobs, std::vector<Bytes> lines);
    void on_committed(std::vector<Job> jobs, const std::vector<Bytes>& lines,
                      const kv::Reply& reply);
    void commit_next(const Bytes& line);
    void end(const Job& job, flow::Report report, bool is_stored = false);

    edge::Gateway& gateway_;
    const Ended ended_;
    size_t held_bytes_ = 0;
    std::map<Bytes, std::deque<Job>> lines_;  // by the keys of the transactions under way
    edge::Anchor<Runner> anchor_{*this};
};

namespace {

constexpr size_t kSharedJobsMost = 64, kSharedBytesMost = 256 * 1024;

// A node that has just returned may not know a new user yet, so this costs only an attempt.
constexpr std::string_view kOwnerGone =
    "NOPERM the user who has started the run was removed or turned off";

resp::Request request_of(const flow::Words& words) {
    resp::Request request;
    for (const Bytes& word : words)
        request.push_back(word);
    return request;
}

// The empty name stands for all queues, and comes first.
std::set<Bytes> locked_by(const std::vector<flow::Words>& commands) {
    std::set<Bytes> keys;
    for (const flow::Words& words : commands) {
        const resp::Request request = request_of(words);
        const auto resolved = resp::resolve_command(request);
        const auto* spec = std::get_if<const resp::CommandSpec*>(&resolved);
        if (!spec) continue;
        const auto found = resp::key_positions(**spec, request);
        if ((*spec)->group == resp::CommandGroup::Queue)
            keys.emplace();
        else if (const auto* positions = std::get_if<std::vector<size_t>>(&found))
            for (const size_t at : *positions)
                keys.insert(words[at]);
    }
    return keys;
}

std::optional<edge::User> present_user(const edge::Guard* guard, const flow::Owner& owner) {
    const edge::DirectoryPtr directory = guard ? guard->directory() : nullptr;
    if (!directory) return edge::User{owner.name};
    const edge::AccountPtr account = directory->find(owner.name);
    if (!account || (owner.serial && owner.serial != account->user.serial)) return std::nullopt;
    return directory->by_name(owner.name);
}

void describe_step(const edge::Span& span, const flow::Definition& definition,
                   const flow::Task& task) {
    const std::string& step = definition.outline.steps.at(task.claim.step).name;
    span.name(task.claim.compensates ? "compensate" : "step", task.name + "/" + step);
    span.set("asterias.flow.name", task.name);
    span.set("asterias.flow.step", step);
}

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

void Runner::run(const flow::Definition& definition, const flow::Task& task,
                 std::optional<trace::Context> parent) {
    Job job{task.claim, task.owner, {}};
    if (parent) job.span = gateway_.tracer.begin(trace::Kind::Consumer, std::move(parent));
    if (job.span.is_recording()) describe_step(job.span, definition, task);
    auto commands = flow::commands_of(definition, task);
    if (!commands)
        return end(
            job, flow::report_of(task.claim, flow::FlowOutcome::Refused, commands.error().context));
    const flow::Kind kind = flow::action_of(definition, task).kind;
    job.commands = std::move(*commands);
    // The headers of a queued call name the parent. Those of a definition are the user's choice.
    if (job.span)
        carry_trace(job, task.is_queued_call ? trace::IfOwn::Replace : trace::IfOwn::Keep);
    for (const Bytes& word : job.commands | std::views::join)
        job.bytes += word.size();
    held_bytes_ += job.bytes;
    if (kind == flow::Kind::Call) return call_service(std::move(job), task);
    commit_or_wait(std::move(job));
}

void Runner::carry_trace(Job& job, trace::IfOwn own) {
    for (flow::Words& words : job.commands) {
        resp::Request request = request_of(words);
        gateway_.tracer.carry(request, job.span.context(), own, job.sends);
        words.assign(request.begin(), request.end());
    }
}

std::optional<edge::Call> Runner::call_of(std::span<const Job> jobs) const {
    auto user = present_user(gateway_.options.guard, jobs[0].owner);
    if (!user) return std::nullopt;
    edge::Call call{.door = "flow", .user = std::move(*user)};
    for (const Job& job : jobs)
        std::ranges::transform(job.commands, std::back_inserter(call.commands), request_of);
    return call;
}

void Runner::end(const Job& job, flow::Report report, bool is_stored) {
    held_bytes_ -= job.bytes;
    const auto finish = [&report](const edge::Span& span) {
        if (report.outcome != flow::FlowOutcome::Done)
            span.fail(flow::kOutcomeNames[std::to_underlying(report.outcome)]);
        span.end();
    };
    std::ranges::for_each(job.sends, finish);
    finish(job.span);
    ended_(std::move(report), is_stored);
}

void Runner::call_service(Job job, const flow::Task& task) {
    auto call = call_of({&job, 1});
    if (!call) return end(job, flow::report_of(job.claim, flow::FlowOutcome::Failed, kOwnerGone));
    job.commands.clear();
    const flow::Task brief{.claim = task.claim,
                           .is_queued_call = task.is_queued_call,
                           .may_have_run = task.may_have_run};
    gateway_.run(std::move(*call), [self = anchor_.weak(), job, brief](const edge::Answer& answer) {
        if (Runner* runner = self.get())
            runner->end(job, flow::report_of_call(brief, answer.reply));
    });
}

void Runner::commit_or_wait(Job job) {
    const std::set<Bytes> keys = locked_by(job.commands);
    for (const Bytes& key : keys)
        if (const auto line = lines_.find(key); line != lines_.end())
            return line->second.push_back(std::move(job));
    for (const Bytes& key : keys)
        lines_.try_emplace(key);
    commit({std::move(job)}, {keys.begin(), keys.end()});
}

// Jobs that share a transaction come from one line.
void Runner::commit(std::vector<Job> jobs, std::vector<Bytes> lines) {
    auto call = call_of(jobs);
    if (!call) {
        for (const Job& job : jobs)
            end(job, flow::report_of(job.claim, flow::FlowOutcome::Failed, kOwnerGone));
        return on_committed({}, lines, {});
    }
    std::vector<flow::Claim> claims;
    std::ranges::transform(jobs, std::back_inserter(claims), &Job::claim);
    call->transaction = true;
    call->rider = flow::commit_of(std::move(claims));
    gateway_.run(std::move(*call), [self = anchor_.weak(), all = std::move(jobs),
                                    held = std::move(lines)](const edge::Answer& answer) mutable {
        if (self.get()) self.get()->on_committed(std::move(all), held, answer.reply);
    });
}

// The error of a shared transaction may be that of any job, so each is tried alone. The next
// transactions are posted, so that refusals do not nest.
void Runner::on_committed(std::vector<Job> jobs, const std::vector<Bytes>& lines,
                          const kv::Reply& reply) {
    for (Job& job : jobs | std::views::reverse) {
        if (reply.kind == kv::Reply::Kind::Array) {
            end(job, {job.claim}, true);
        } else if (jobs.size() == 1) {
            end(job, flow::report_of_transaction(job.claim, reply.text.view()));
        } else {
            job.may_share = false;
            lines_.at(lines[0]).push_front(std::move(job));
        }
    }
    for (const Bytes& line : lines)
        if (lines_.at(line).empty())
            lines_.erase(line);
        else
            gateway_.shard.post([self = anchor_.weak(), line] {
                if (self.get()) self.get()->commit_next(line);
            });
}

void Runner::commit_next(const Bytes& line) {
    std::deque<Job>& waiting = lines_.at(line);
    std::vector<Job> jobs;
    for (size_t bytes = 0; !waiting.empty() && jobs.size() < kSharedJobsMost;) {
        Job& next = waiting.front();
        bytes += next.bytes;
        if (!jobs.empty() && (!jobs[0].may_share || !next.may_share ||
                              next.owner != jobs[0].owner || bytes > kSharedBytesMost))
            break;
        jobs.push_back(std::move(next));
        waiting.pop_front();
    }
    commit(std::move(jobs), {line});
}

std::unique_ptr<edge::Worker> make_worker(edge::Gateway& gateway) {
    return std::make_unique<FlowWorker>(gateway);
}

}  // namespace asterias::edge_flow
