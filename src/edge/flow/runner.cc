#include "edge/flow/runner.h"

#include <algorithm>
#include <ranges>
#include <set>

namespace asterias::edge_flow {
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

}  // namespace asterias::edge_flow
