#include "edge/flow/runner.h"

#include <ranges>

namespace asterias::edge_flow {
namespace {

constexpr size_t kSharedJobsMost = 64, kSharedBytesMost = 256 * 1024;

// A node that has just returned may not know a new user yet, so this costs only an attempt.
constexpr std::string_view kOwnerGone =
    "NOPERM the user who has started the run was removed or turned off";

bool is_on_queue(const flow::Words& command) {
    const resp::CommandSpec* spec = resp::find_command(command[0].view());
    return spec && spec->group == resp::CommandGroup::Queue;
}

std::optional<edge::User> present_user(const edge::Guard* guard, const flow::Owner& owner) {
    const edge::DirectoryPtr directory = guard ? guard->directory() : nullptr;
    if (!directory) return edge::User{owner.name};
    const edge::AccountPtr account = directory->find(owner.name);
    if (!account || (owner.serial && owner.serial != account->user.serial)) return std::nullopt;
    return directory->by_name(owner.name);
}

}  // namespace

void Runner::run(const flow::Definition& definition, const flow::Task& task) {
    auto commands = flow::commands_of(definition, task);
    if (!commands)
        return ended_(flow::report_of(task.claim, flow::Outcome::Refused, commands.error().context),
                      false);
    const flow::Kind kind = flow::action_of(definition, task).kind;
    Job job{task.claim, task.owner, std::move(*commands), 0, kind == flow::Kind::Message};
    for (const Bytes& word : job.commands | std::views::join)
        job.bytes += word.size();
    held_bytes_ += job.bytes;
    if (kind == flow::Kind::Call) return call_service(std::move(job), task);
    if (std::ranges::none_of(job.commands, is_on_queue)) return commit({std::move(job)}, false);
    with_queue_.push_back(std::move(job));
    if (!std::exchange(is_at_queues_, true)) commit_next_with_queue();
}

std::optional<edge::Call> Runner::call_of(std::span<const Job> jobs) const {
    auto user = present_user(gateway_.options.guard, jobs[0].owner);
    if (!user) return std::nullopt;
    edge::Call call{.door = "flow", .user = std::move(*user)};
    for (const Job& job : jobs)
        for (const flow::Words& words : job.commands) {
            resp::Request& request = call.commands.emplace_back();
            for (const Bytes& word : words)
                request.push_back(word);
        }
    return call;
}

void Runner::end(const Job& job, flow::Report report, bool is_stored) {
    held_bytes_ -= job.bytes;
    ended_(std::move(report), is_stored);
}

void Runner::call_service(Job job, const flow::Task& task) {
    auto call = call_of({&job, 1});
    if (!call) return end(job, flow::report_of(job.claim, flow::Outcome::Failed, kOwnerGone));
    job.commands.clear();
    const flow::Task brief{.claim = task.claim,
                           .is_queued_call = task.is_queued_call,
                           .may_have_run = task.may_have_run};
    gateway_.run(std::move(*call), [self = anchor_.weak(), job, brief](const edge::Answer& answer) {
        if (Runner* runner = self.get())
            runner->end(job, flow::report_of_call(brief, answer.reply));
    });
}

void Runner::commit(std::vector<Job> jobs, bool has_queue) {
    auto call = call_of(jobs);
    if (!call) {
        for (const Job& job : jobs)
            end(job, flow::report_of(job.claim, flow::Outcome::Failed, kOwnerGone));
        return has_queue ? commit_next_with_queue() : void();
    }
    std::vector<flow::Claim> claims;
    std::ranges::transform(jobs, std::back_inserter(claims), &Job::claim);
    call->transaction = true;
    call->rider = flow::commit_of(std::move(claims));
    gateway_.run(std::move(*call), [self = anchor_.weak(), all = std::move(jobs),
                                    has_queue](const edge::Answer& answer) mutable {
        if (!self.get()) return;
        self.get()->on_committed(std::move(all), answer.reply);
        if (has_queue) self.get()->commit_next_with_queue();
    });
}

// The error of a shared transaction may be that of any job, so each is tried alone.
void Runner::on_committed(std::vector<Job> jobs, const kv::Reply& reply) {
    for (Job& job : jobs | std::views::reverse) {
        if (reply.kind == kv::Reply::Kind::Array) {
            end(job, {job.claim}, true);
        } else if (jobs.size() == 1) {
            end(job, flow::report_of_transaction(job.claim, reply.text.view()));
        } else {
            job.may_share = false;
            with_queue_.push_front(std::move(job));
        }
    }
}

// It is posted, so the tasks of one reply share a transaction, and refusals do not nest.
void Runner::commit_next_with_queue() {
    gateway_.shard.post([self = anchor_.weak()] {
        if (!self.get()) return;
        std::deque<Job>& waiting = self.get()->with_queue_;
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
        self.get()->is_at_queues_ = !jobs.empty();
        if (!jobs.empty()) self.get()->commit(std::move(jobs), true);
    });
}

}  // namespace asterias::edge_flow
