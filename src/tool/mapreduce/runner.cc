// The embedded runner: each worker thread runs one mapper after the other, and then the reducers.
#include <algorithm>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <future>
#include <sched.h>

#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "client/files/files.h"
#include "tool/mapreduce/input.h"
#include "tool/mapreduce/output.h"
#include "tool/mapreduce/program.h"
#include "tool/mapreduce/sorter.h"

namespace asterias::mapreduce {
namespace {

constexpr uint64_t kSorterBytesLeast = 64 << 10;
constexpr std::chrono::milliseconds kProgressEvery{200};

class Runner {
public:
    // Requires: the defaults of the job are filled in. All references outlive the runner.
    Runner(const Job& job, std::vector<Split> splits, Output& output, JobState& state)
        : job_(job), splits_(std::move(splits)), output_(output), state_(state) {}

    Result<> run();

private:
    using Work = Result<> (Runner::*)(Scratch&);

    Result<> on_all_workers(Work work, size_t tasks, const std::function<std::string()>& progress);
    Result<> map_splits(Scratch& scratch);
    Result<> map_split(size_t number, const Sink& sink);
    Result<> combine(Sorter& sorter, Scratch& scratch);
    Result<> spill(Sorter& sorter, Scratch& scratch);
    Result<> reduce_partitions(Scratch&);
    Result<> write_part(size_t number, const Output::Produce& produce);
    std::vector<std::string> environment(size_t task, bool is_map) const;
    std::string map_progress() const;

    const Job& job_;
    const std::vector<Split> splits_;
    Output& output_;
    JobState& state_;
    std::deque<Scratch> scratches_;
    size_t workers_ = 0;
    std::atomic<size_t> next_task_ = 0, ended_tasks_ = 0;
    std::mutex mutex_;
    std::vector<std::vector<Run>> partitions_{*job_.reducers};
};

Result<> Runner::run() {
    TRY(on_all_workers(&Runner::map_splits, splits_.size(), [this] { return map_progress(); }));
    return on_all_workers(&Runner::reduce_partitions, partitions_.size(), [this] {
        return "Reducing: " + std::to_string(ended_tasks_) + " of " +
               app::count_text(partitions_.size(), "reducer") + " done, " +
               app::size_text(state_.output_bytes) + " written";
    });
}

Result<> Runner::on_all_workers(Work work, size_t tasks,
                                const std::function<std::string()>& progress) {
    next_task_ = ended_tasks_ = 0;
    workers_ = std::min<size_t>(job_.parallel, tasks);
    std::vector<std::future<void>> workers;
    while (workers.size() < workers_) {
        Scratch& scratch = scratches_.emplace_back(job_.temporary);
        workers.push_back(std::async(std::launch::async, [this, work, &scratch] {
            if (const auto done = (this->*work)(scratch); !done) state_.stop(done.error());
        }));
    }
    for (const std::future<void>& worker : workers)
        while (worker.wait_for(kProgressEvery) != std::future_status::ready)
            state_.show(progress());
    for (std::future<void>& worker : workers)
        worker.get();  // an exception of a worker must not pass for success
    return state_.check();
}

std::string Runner::map_progress() const {
    uint64_t total = 0;
    for (const Split& split : splits_)
        total += split.bytes.value_or(0);
    const bool knows_total = std::ranges::all_of(splits_, [](auto& one) { return !!one.bytes; });
    return "Mapping: " + app::amount_text(state_.input_bytes, knows_total ? total : 0) + ", " +
           std::to_string(ended_tasks_) + " of " + app::count_text(splits_.size(), "mapper") +
           " done";
}

// Hadoop Streaming gives its settings to programs under these names.
std::vector<std::string> Runner::environment(size_t task, bool is_map) const {
    std::vector<std::string> all = job_.environment;
    all.push_back("mapreduce_task_partition=" + std::to_string(task));
    all.push_back(std::string("mapreduce_task_ismap=") + (is_map ? "true" : "false"));
    all.push_back("mapreduce_job_reduces=" + std::to_string(partitions_.size()));
    return all;
}

Result<> Runner::map_splits(Scratch& scratch) {
    if (partitions_.empty()) {
        for (size_t number = 0; (number = next_task_++) < splits_.size(); ++ended_tasks_)
            TRY(write_part(number, [&](const Sink& sink) { return map_split(number, sink); }));
        return {};
    }
    Sorter sorter(std::max(job_.memory_bytes / workers_, kSorterBytesLeast));
    const auto make_room = [&] {
        return job_.combiner.empty() ? spill(sorter, scratch) : combine(sorter, scratch);
    };
    const Sink collect = [&](std::string_view lines) -> Result<> {
        while (!(lines = sorter.add(lines)).empty())
            TRY(make_room());
        return {};
    };
    for (size_t number = 0; (number = next_task_++) < splits_.size(); ++ended_tasks_)
        TRY(map_split(number, collect));
    return sorter.empty() ? Result<>() : make_room();
}

Result<> Runner::map_split(size_t number, const Sink& sink) {
    TRY(state_.check());
    const Split& split = splits_[number];
    Program mapper{"mapper", job_.mapper,
                   app::shown(split.origin) + (split.part.empty() ? "" : ", " + split.part),
                   environment(number, true)};
    mapper.environment.push_back("mapreduce_map_input_file=" + split.origin);
    mapper.environment.push_back("mapreduce_map_input_start=" + std::to_string(split.start));
    Source source = TRY(split.open());
    const auto counted = [&]() -> Result<std::string_view> {
        auto lines = source();
        if (lines) state_.input_bytes += lines->size();
        if (!lines && lines.error().code != Errc::Cancelled)
            lines.error().context = "while reading " + mapper.input + ": " + lines.error().context;
        return lines;
    };
    return run_program(mapper, counted, sink, state_);
}

// The lines of the combiner are sorted again, so it may write them in any order.
Result<> Runner::combine(Sorter& sorter, Scratch& scratch) {
    Scratch raw(job_.temporary);
    std::vector<Run> runs = TRY(sorter.spill(raw, 1));
    const Sink collect = [&](std::string_view lines) -> Result<> {
        while (!(lines = sorter.add(lines)).empty())
            TRY(spill(sorter, scratch));
        return {};
    };
    Source sorted = TRY(merge(std::move(runs), raw));
    TRY(run_program({"combiner", job_.combiner, "the lines of the mappers", environment(0, true)},
                    std::move(sorted), collect, state_));
    return spill(sorter, scratch);
}

Result<> Runner::spill(Sorter& sorter, Scratch& scratch) {
    const std::vector<Run> runs = TRY(sorter.spill(scratch, *job_.reducers));
    ++state_.spills;
    const std::lock_guard lock(mutex_);
    for (size_t i = 0; i < runs.size(); ++i)
        if (runs[i].range.begin != runs[i].range.end) partitions_[i].push_back(runs[i]);
    return {};
}

Result<> Runner::reduce_partitions(Scratch&) {
    for (size_t number = 0; (number = next_task_++) < partitions_.size(); ++ended_tasks_) {
        TRY(state_.check());
        Scratch spare(job_.temporary);
        const Program reducer{"reducer", job_.reducer, "the keys of part " + std::to_string(number),
                              environment(number, false)};
        const auto reduce = [&](const Sink& sink) -> Result<> {
            Source sorted = TRY(merge(partitions_[number], spare));
            return run_program(reducer, std::move(sorted), sink, state_);
        };
        TRY(write_part(number, reduce));
    }
    return {};
}

Result<> Runner::write_part(size_t number, const Output::Produce& produce) {
    return output_.write_part(number, [&](const Sink& sink) {
        return produce([&](std::string_view lines) {
            state_.output_bytes += lines.size();
            return sink(lines);
        });
    });
}

uint32_t usable_cores() {
    cpu_set_t cores;
    return ::sched_getaffinity(0, sizeof cores, &cores) == 0 ? CPU_COUNT(&cores) : 1;
}

// /tmp is often held in memory, so spills go to /var/tmp.
Result<Job> with_defaults(Job job) {
    if (job.parallel == 0) job.parallel = usable_cores();
    if (!job.reducers) job.reducers = job.parallel;
    const char* const usual = std::getenv("TMPDIR");
    if (job.temporary.empty() && usual && *usual) job.temporary = usual;
    if (job.temporary.empty())
        job.temporary = app::LocalFile::temporary("/var/tmp") ? "/var/tmp" : "/tmp";
    if (const auto probe = app::LocalFile::temporary(job.temporary); !probe)
        return fail(Errc::InvalidArgument, probe.error().context + "; use --temporary");
    if (job.reducers == 0 && !(job.reducer.empty() && job.combiner.empty()))
        return fail(Errc::InvalidArgument, "--reducers 0 excludes --reducer and --combiner");
    if (job.json && job.output == "-")
        return fail(Errc::InvalidArgument, "--json needs --output, since both are printed");
    for (const std::string& variable : job.environment)
        if (!variable.contains('=') || variable.starts_with('='))
            return fail(Errc::InvalidArgument,
                        "--env takes NAME=VALUE, not '" + app::shown(variable) + "'");
    return job;
}

void report(const Job& job, size_t mappers, JobState& state) {
    if (job.json) {
        json::Object counters;
        for (const auto& [name, sum] : state.counters())
            counters.add(app::shown(name), sum);
        return app::print_json(app::bytes_field("output", job.output)
                                   .add("mappers", mappers)
                                   .add("reducers", *job.reducers)
                                   .add("input_bytes", state.input_bytes.load())
                                   .add("output_bytes", state.output_bytes.load())
                                   .add("spills", state.spills.load())
                                   .add("counters", counters));
    }
    if (job.quiet) return;
    std::FILE* const stream = job.output == "-" ? stderr : stdout;
    if (job.output != "-")
        std::printf("Read %s, and wrote %s to %s.\n", app::size_text(state.input_bytes).c_str(),
                    app::size_text(state.output_bytes).c_str(), app::shown(job.output).c_str());
    for (const auto& [name, sum] : state.counters())
        std::fprintf(stream, "%s: %s\n", app::shown(name).c_str(), std::to_string(sum).c_str());
}

// Returns the number of mappers.
Result<size_t> run_job(const Job& job, const std::vector<Location>& inputs, const Location& target,
                       const app::RedisDoors* doors, JobState& state) {
    std::vector<Split> splits = TRY(splits_of(inputs, {doors, job, state}));
    const size_t mappers = splits.size();
    stop_on_signals();
    std::signal(SIGCHLD, SIG_DFL);  // if it were ignored, the exit codes would be lost
    const auto output = TRY(open_output(target, job.temporary, doors, state));
    const auto done = Runner(job, std::move(splits), *output, state).run();
    state.end_progress();
    if (!done) {
        Error why = state.failure().value_or(done.error());
        why.context += "\nNo output was written.";
        return std::unexpected(std::move(why));
    }
    TRY(output->commit());
    return mappers;
}

}  // namespace

int run_embedded(const Job& asked) {
    const app::Caller caller{"mapreduce", "--node", asked.json};
    const auto job = with_defaults(asked);
    if (!job) return caller.fail(app::kUsage, job.error().context);
    std::vector<std::string> texts = job->inputs;
    texts.push_back(job->output);
    std::vector<Location> locations;
    std::optional<app::RedisDoors> doors;
    for (const std::string& text : texts) {
        const auto location = location_of(text);
        if (!location) return caller.fail(app::kUsage, location.error().context);
        locations.push_back(*location);
        using enum Location::Kind;
        if (doors || location->kind == Local || location->kind == Standard) continue;
        auto made = app::RedisDoors::make(job->access, caller);
        if (!made) return made.error();
        if (const auto entered = doors.emplace(std::move(*made)).enter(); !entered)
            return entered.error();
    }
    const Location target = locations.back();
    locations.pop_back();
    JobState state(job->quiet);
    const auto mappers = run_job(*job, locations, target, doors ? &*doors : nullptr, state);
    if (!mappers) return caller.fail(app::exit_code_of(mappers.error()), mappers.error().context);
    report(*job, *mappers, state);
    return app::kDone;
}

}  // namespace asterias::mapreduce
