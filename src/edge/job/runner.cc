// The runner offers this node's capacity to the store, and runs its orders (facet/job/work.h).
// 1. An exchange starts on a notification, when a job copy has a report, and to renew the lease.
// 2. Nothing is sent while @jobs is missing. A node without --jobs reports that once per leader.
// 3. The deadline of the copies counts from the moment when the last answered exchange was sent.
// 4. Sandboxes freeze the copies at the deadline. The runner kills them only after it has itself
//    run that long without an answer, so they survive a stall of the whole cluster.
#include <ranges>

#include "base/mutant.h"
#include "edge/job/held_copy.h"
#include "edge/job/limits.def"
#include "edge/shared/awake_timer.h"
#include "edge/shared/worker.h"
#include "port/sync.h"

namespace asterias::edge_job {
namespace {

constexpr int kRenewalsOfLease = 5;
// These two constants limit how much job output a node writes to the store per second.
constexpr size_t kOutputBytesGoal = size_t{256} * 1024;
constexpr Duration kOutputPause = milliseconds(40);
constexpr Duration kRunnerTime = seconds(2), kRunnerAgain = milliseconds(100);
constexpr Duration kRunnerCloseLook = milliseconds(10);
constexpr const char* kLostContact = "its node has lost contact with the cluster (jobs-lease)";
const execute::StreamId kRunnerStream(UINT64_MAX - 800);  // clients' stream IDs start at 1

class Runner final : public edge::NotifiedWorker {
public:
    Runner(edge::Gateway& gateway, Options options);

    void start() override {
        if (options_.membership) NotifiedWorker::start();
    }
    port::Task<> close() override;

private:
    void on_notification() override { exchange_in({}); }

    void exchange_in(Duration delay);
    void exchange();
    void add_reports(job::Exchange& exchange);
    void on_exchanged(Instant sent_at, const kv::Reply& reply);
    void obey(const job::JobAssignments& given, Instant deadline);
    void end_copies_at(Instant deadline);
    void release_all_but(const std::set<uint64_t>& tickets);

    const Options options_;
    const job::Offer offer_;
    const uint64_t session_;
    uint64_t sequence_ = 0, last_served_ = 0;
    std::map<uint64_t, std::unique_ptr<HeldCopy>> copies_;  // by ticket
    bool is_exchanging_ = false, is_closing_ = false, has_left_ = false;
    std::optional<Instant> next_at_;
    Instant services_at_{};
    edge::Timer timer_{gateway_.shard};
    edge::AwakeTimer contact_{gateway_.shard};
    Gauge &held_, &missed_;
    Counter &started_, &failed_;
    edge::Anchor<Runner> anchor_{*this};
};

Runner::Runner(edge::Gateway& gateway, Options options)
    : NotifiedWorker(gateway, kv::Facet::Jobs, job::notification_of_node(gateway.about.node)),
      options_(std::move(options)),
      offer_{.runs_programs = options_.launcher != nullptr,
             .memory_bytes = options_.memory_bytes,
             .copies = options_.copies_max,
             .paths = read_paths(options_.paths).value(),
             .host = options_.host,
             .lease_ms = options_.lease / milliseconds(1)},
      session_(options_.membership ? gateway.shard.entropy().next() : 0),
      held_(gateway.registry.gauge("asterias_job_copies", "Copies of jobs on this node.")),
      missed_(gateway.registry.gauge(
          "asterias_job_missed_ticks",
          "Ticks that the cron entries of the cluster have missed, on a node with --jobs.")),
      started_(gateway.registry.counter("asterias_job_starts_total",
                                        "Copies of jobs that this node has started.")),
      failed_(gateway.registry.counter(
          "asterias_job_failures_total",
          "Copies of jobs on this node that have ended with an exit code other than 0.")) {}

// Stops the copies. If the store is not told in time, it moves them when the lease expires.
port::Task<> Runner::close() {
    is_closing_ = true;
    const Duration grace = copies_.empty() ? Duration() : seconds(kCloseSecondsMax);
    const Duration patience = gateway_.options.drain_timeout;
    for (const auto& copy : copies_ | std::views::values)
        copy->stop(grace, "its node was stopped");
    exchange_in({});
    const Instant last = gateway_.now() + grace + patience;
    for (Instant end = last; offer_.runs_programs && has_keyspace() && !has_left_;) {
        if (std::ranges::all_of(copies_, [](auto& held) { return held.second->has_ended(); }))
            end = std::min(end, gateway_.now() + patience);
        if (gateway_.now() >= end) break;
        co_await port::sleep(gateway_.shard, kRunnerCloseLook);
    }
}

void Runner::exchange_in(Duration delay) {
    const Instant at = gateway_.now() + delay;
    if (next_at_ && *next_at_ <= at && (is_exchanging_ || timer_.running())) return;
    next_at_ = std::min(at, next_at_.value_or(at));
    if (!is_exchanging_)
        timer_.start(std::max(Duration(), *next_at_ - gateway_.now()), [this] { exchange(); });
}

// Job copies take turns at reporting first, so one with much output cannot starve the rest.
void Runner::add_reports(job::Exchange& exchange) {
    size_t left = kOutputBytesGoal;
    auto at = copies_.upper_bound(last_served_);
    for (size_t i = 0; i < copies_.size(); ++i, ++at) {
        if (at == copies_.end()) at = copies_.begin();
        for (const job::Piece& piece :
             exchange.reports.emplace_back(at->second->report(left)).output) {
            left -= std::min(left, piece.bytes.size());
            last_served_ = at->first;
        }
    }
}

void Runner::exchange() {
    next_at_.reset();
    if (!has_keyspace()) return release_all_but({});
    if (has_left_) return;
    Membership membership = options_.membership();
    job::Exchange next{.node = gateway_.about.node,
                       .session = session_,
                       .sequence = ++sequence_,
                       .offer = offer_,
                       .members = std::move(membership.nodes),
                       .is_leaving = is_closing_};
    next.offer.is_drained = membership.is_drained;
    add_reports(next);
    is_exchanging_ = true;
    gateway_.strategy.execute({job::command_of(next), {}, kRunnerTime, kRunnerStream},
                              [self = anchor_.weak(), at = gateway_.now(),
                               leaves = is_closing_](const execute::Outcome& outcome) {
                                  if (!self.get()) return;
                                  self.get()->on_exchanged(at, outcome.reply);
                                  self.get()->has_left_ =
                                      leaves && outcome.reply.kind == kv::Reply::Kind::Bulk &&
                                      self.get()->copies_.empty();
                              });
}

void Runner::on_exchanged(Instant sent_at, const kv::Reply& reply) {
    is_exchanging_ = false;
    const auto given = kv::answer_in<job::JobAssignments>(reply);
    const Duration renewal = options_.lease / kRenewalsOfLease;
    const Instant deadline =
        sent_at + (MUTANT(job_copy_outlives_lease) ? 3 * options_.lease : options_.lease - renewal);
    if (!given || gateway_.now() >= deadline) {
        next_at_.reset();
        return exchange_in(kRunnerAgain);
    }
    if (!offer_.runs_programs) return next_at_ ? exchange_in({}) : void();
    missed_.set(static_cast<int64_t>(given->missed_ticks));
    obey(*given, deadline);
    end_copies_at(deadline);
    if (gateway_.now() >= services_at_) {
        services_at_ = gateway_.now() + renewal;
        for (const auto& copy : copies_ | std::views::values)
            copy->renew_service();
    }
    const bool has_news =
        std::ranges::any_of(copies_, [](auto& held) { return held.second->has_news(); });
    exchange_in(given->has_more || has_news ? kOutputPause : sent_at + renewal - gateway_.now());
}

// A closing node starts no copies. The store reassigns any copy that the node does not report.
void Runner::obey(const job::JobAssignments& given, Instant deadline) {
    std::set<uint64_t> tickets;
    for (const job::Order& order : given.orders)
        tickets.insert(order.ticket);
    release_all_but(tickets);
    for (const job::Order& order : given.orders) {
        if (const auto held = copies_.find(order.ticket); held != copies_.end()) {
            held->second->obey(order, deadline);
        } else if (!is_closing_ && !order.spec.empty()) {
            started_.add();
            copies_[order.ticket] = std::make_unique<HeldCopy>(
                gateway_, options_, order, deadline, [this](HeldCopy::CopyEvent news) {
                    exchange_in(news == HeldCopy::CopyEvent::Output ? kOutputPause : Duration());
                });
        }
    }
    held_.set(std::ssize(copies_));
}

void Runner::end_copies_at(Instant deadline) {
    if (copies_.empty()) return contact_.cancel();
    contact_.start(contact_.now() + (deadline - gateway_.now()), [this] {
        for (const auto& copy : copies_ | std::views::values)
            copy->stop({}, kLostContact);
    });
}

void Runner::release_all_but(const std::set<uint64_t>& tickets) {
    std::erase_if(copies_, [&](const auto& held) {
        if (tickets.contains(held.first)) return false;
        held.second->stop({});
        if (held.second->ending().exit_code != 0) failed_.add();
        return true;
    });
    held_.set(std::ssize(copies_));
}

}  // namespace

std::unique_ptr<edge::Worker> make_runner(edge::Gateway& gateway, Options options) {
    return std::make_unique<Runner>(gateway, std::move(options));
}

Result<std::vector<std::string>> read_paths(std::string_view setting) {
    std::vector<std::string> paths;
    for (const auto part : std::views::split(setting, ',')) {
        std::string_view path(part);
        path.remove_prefix(std::min(path.find_first_not_of(' '), path.size()));
        if (path.empty()) continue;
        if (!path.starts_with('/'))
            return fail(Errc::InvalidArgument, "takes absolute paths, separated by commas");
        paths.emplace_back(path.substr(0, path.find_last_not_of("/ ") + 1));
    }
    return paths;
}

}  // namespace asterias::edge_job
