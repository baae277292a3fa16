// The embedded runner: each worker thread runs one mapper after the other, and then the reducers.
#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <deque>
#include <fcntl.h>
#include <future>
#include <poll.h>
#include <sched.h>
#include <set>
#include <spawn.h>
#include <string>
#include <sys/wait.h>
#include <unistd.h>
#include <vector>

#include "base/ascii.h"
#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "client/files/files.h"
#include "tool/mapreduce/input.h"
#include "tool/mapreduce/job.h"
#include "tool/mapreduce/lines.h"
#include "tool/mapreduce/output.h"
#include "tool/mapreduce/sorter.h"

namespace asterias::mapreduce {
namespace {

// Runs a mapper, a combiner or a reducer between a source and a sink.
// 1. The program gets a process group of its own, which is killed when the call returns.
// 2. A program may end before it has read its input, as `head` does. Its exit code decides.
// 3. Lines reporter:counter:GROUP,NAME,AMOUNT on its standard error add to the job's counters.
// Threading: any thread, and a sink may run another program. SIGPIPE must be ignored.

struct Program {
    const char* role;                      // "mapper"
    std::string command;                   // for /bin/sh, or empty to pass the lines on
    std::string input;                     // names its input in a report
    std::vector<std::string> environment;  // NAME=VALUE, besides that of this process
};

constexpr size_t kPipeBytes = 256 << 10;
constexpr size_t kReportedLines = 20, kRemarkBytesMost = 4096;
constexpr int kStopCheckMs = 100;
constexpr std::string_view kCounterMark = "reporter:counter:", kStatusMark = "reporter:status:";

// The result points into `program` and this process's environment. A variable's last value wins.
std::vector<char*> environment_of(const Program& program) {
    std::vector<char*> all;
    std::set<std::string_view> names;
    const auto add = [&](const char* variable) {
        if (names.emplace(variable, std::strcspn(variable, "=")).second)
            all.push_back(const_cast<char*>(variable));
    };
    for (auto own = program.environment.rbegin(); own != program.environment.rend(); ++own)
        add(own->c_str());
    for (char** inherited = environ; *inherited; ++inherited)
        add(*inherited);
    all.push_back(nullptr);
    return all;
}

class Child {
public:
    Child(const Program& program, JobState& state) : program_(program), state_(state) {}
    Child(const Child&) = delete;
    ~Child();

    Result<> start();
    Result<> pump(Source& source, const Sink& sink);

private:
    enum Stream : uint8_t { kIn, kOut, kErr };

    void close(Stream stream) { ::close(std::exchange(ends_[stream].fd, -1)); }
    bool is_open(Stream stream) const { return ends_[stream].fd >= 0; }
    Result<> feed(Source& source);
    std::optional<std::string_view> receive(Stream stream);
    Result<> take_remarks(std::string_view piece);
    Result<> take_remark(const std::string& line);
    bool has_exited();
    Result<> verdict() const;
    std::string name() const { return std::string("the ") + program_.role; }

    const Program& program_;
    JobState& state_;
    pid_t pid_ = 0;
    siginfo_t exit_ = {};
    std::array<pollfd, 3> ends_{{{-1, POLLOUT, 0}, {-1, POLLIN, 0}, {-1, POLLIN, 0}}};
    std::string_view unsent_;
    std::string received_ = std::string(kPipeBytes, '\0');
    std::string remark_;
    std::deque<std::string> remarks_;
};

// The child is reaped only here, so its PID cannot have been reused when its group is killed.
Child::~Child() {
    for (const Stream stream : {kIn, kOut, kErr})
        if (is_open(stream)) close(stream);
    if (pid_ == 0) return;
    ::kill(-pid_, SIGKILL);
    while (::waitpid(pid_, nullptr, 0) < 0 && errno == EINTR) {
    }
}

Result<> Child::start() {
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    std::vector<int> far_ends;
    int error = 0;
    for (const Stream stream : {kIn, kOut, kErr}) {
        int pipe[2];
        if (::pipe2(pipe, O_CLOEXEC) != 0) {
            error = errno;
            break;
        }
        ends_[stream].fd = pipe[stream == kIn];
        far_ends.push_back(pipe[stream != kIn]);
        ::fcntl(ends_[stream].fd, F_SETFL, O_NONBLOCK);
        if (stream != kErr) ::fcntl(pipe[0], F_SETPIPE_SZ, static_cast<int>(kPipeBytes));
        posix_spawn_file_actions_adddup2(&actions, far_ends.back(), stream);
    }
    posix_spawnattr_t attributes;
    posix_spawnattr_init(&attributes);
    sigset_t restored;
    sigemptyset(&restored);
    sigaddset(&restored, SIGPIPE);
    posix_spawnattr_setsigdefault(&attributes, &restored);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGDEF);
    const char* const words[] = {"sh", "-c", program_.command.c_str(), nullptr};
    if (error == 0)
        error = ::posix_spawn(&pid_, "/bin/sh", &actions, &attributes, const_cast<char**>(words),
                              environment_of(program_).data());
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&actions);
    std::ranges::for_each(far_ends, ::close);
    if (error == 0) return {};
    pid_ = 0;
    return fail(Errc::Io, name() + " cannot be started: " + std::strerror(error));
}

Result<> Child::feed(Source& source) {
    if (unsent_.empty()) unsent_ = TRY(source());
    const ssize_t sent =
        unsent_.empty() ? 0 : ::write(ends_[kIn].fd, unsent_.data(), unsent_.size());
    if (sent > 0)
        unsent_.remove_prefix(static_cast<size_t>(sent));
    else if (sent == 0 || (errno != EAGAIN && errno != EINTR))
        close(kIn);
    return {};
}

// Returns nullopt if no data is ready, and an empty view at the end of the stream.
std::optional<std::string_view> Child::receive(Stream stream) {
    if (!is_open(stream) || ends_[stream].revents == 0) return std::nullopt;
    const ssize_t count = ::read(ends_[stream].fd, received_.data(), received_.size());
    if (count < 0) return std::nullopt;
    if (count == 0) close(stream);
    return std::string_view(received_.data(), static_cast<size_t>(count));
}

Result<> Child::take_remarks(std::string_view piece) {
    if (piece.empty() && !remark_.empty()) piece = "\n";
    for (const char letter : piece) {
        if (letter == '\n')
            TRY(take_remark(std::exchange(remark_, {})));
        else if (remark_.size() < kRemarkBytesMost && letter != '\r')
            remark_.push_back(letter);
    }
    return {};
}

Result<> Child::take_remark(const std::string& line) {
    if (line.starts_with(kStatusMark)) return {};
    if (const size_t comma = line.rfind(',');
        line.starts_with(kCounterMark) && comma != std::string::npos) {
        const size_t digits = std::min(line.find_first_not_of(' ', comma + 1), line.size());
        if (const auto amount = to_number<int64_t>(line.substr(digits)))
            return state_.count(line.substr(0, comma).substr(kCounterMark.size()), *amount);
    }
    state_.relay(line);
    if (remarks_.size() == kReportedLines) remarks_.pop_front();
    remarks_.push_back(line);
    return {};
}

bool Child::has_exited() {
    return ::waitid(P_PID, static_cast<id_t>(pid_), &exit_, WEXITED | WNOHANG | WNOWAIT) == 0 &&
           exit_.si_pid != 0;
}

Result<> Child::verdict() const {
    const bool has_code = exit_.si_code == CLD_EXITED;
    if (has_code && exit_.si_status == 0) return {};
    std::string report = name() +
                         (has_code ? " ended with the exit code " : " died of the signal ") +
                         std::to_string(exit_.si_status) + " on " + program_.input +
                         "\nIts command: " + app::shown(program_.command);
    report += remarks_.empty() ? "\nIt wrote nothing to standard error."
                               : "\nThe last lines of its standard error:";
    for (const std::string& line : remarks_)
        report += "\n  " + line;
    if (has_code && exit_.si_status == 1 && remarks_.empty() && program_.command.contains("grep"))
        report += " If grep may find nothing, write: grep ... || test $? = 1";
    return fail(Errc::Io, std::move(report));
}

// Waits only for standard output to close, since a background process may keep stderr open.
Result<> Child::pump(Source& source, const Sink& sink) {
    LineBuffer output;
    for (int wait_ms = 0;;) {
        TRY(state_.check());
        const bool has_ended = (!is_open(kOut) || wait_ms == kStopCheckMs) && has_exited();
        const bool has_failed = has_ended && (exit_.si_code != CLD_EXITED || exit_.si_status != 0);
        const bool is_over = has_failed || (has_ended && !is_open(kOut));
        const int ready = ::poll(ends_.data(), ends_.size(), is_over ? 0 : wait_ms);
        if (is_over && (ready == 0 || !is_open(kErr) || ends_[kErr].revents == 0)) break;
        wait_ms = ready > 0 ? 1 : std::clamp(wait_ms * 2, 1, kStopCheckMs);
        if (ready <= 0) continue;
        if (const auto piece = receive(kErr)) TRY(take_remarks(*piece));
        if (const auto piece = receive(kOut)) {
            const auto lines = output.add(*piece);
            if (!lines)
                return fail(Errc::Limit, "in the output of " + name() + " on " + program_.input +
                                             ", " + lines.error().context);
            TRY(sink(*lines));
        }
        if (is_open(kIn) && ends_[kIn].revents != 0) TRY(feed(source));
    }
    TRY(take_remarks({}));
    return verdict();
}

// Requires: `source` returns whole lines.
// The error of a program that failed has its input and the last lines of its standard error.
Result<> run_program(const Program& program, Source source, const Sink& sink, JobState& state) {
    if (!program.command.empty()) {
        Child child(program, state);
        TRY(child.start());
        return child.pump(source, sink);
    }
    for (std::string_view lines = TRY(source()); !lines.empty(); lines = TRY(source())) {
        TRY(state.check());
        TRY(sink(lines));
    }
    return {};
}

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
        auto made = TRY_OR_EXIT(app::RedisDoors::make(job->access, caller));
        TRY_OR_EXIT(doors.emplace(std::move(made)).enter());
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
