#include "tool/mapreduce/state.h"

#include <csignal>
#include <cstdio>

namespace asterias::mapreduce {
namespace {

std::atomic<bool> was_signalled = false;

}  // namespace

void stop_on_signals() {
    struct sigaction action = {}, before = {};
    action.sa_handler = [](int) { was_signalled = true; };
    action.sa_flags = static_cast<int>(SA_RESETHAND | SA_RESTART);
    for (const int signal : {SIGINT, SIGTERM, SIGHUP})
        if (::sigaction(signal, nullptr, &before) == 0 && before.sa_handler != SIG_IGN)
            ::sigaction(signal, &action, nullptr);
    std::signal(SIGPIPE, SIG_IGN);
}

void JobState::stop(Error why) {
    const std::lock_guard lock(mutex_);
    if (!failure_) failure_ = std::move(why);
}

Result<> JobState::check() {
    if (was_signalled) stop({Errc::Cancelled, "the job was stopped by a signal"});
    if (failure()) return fail(Errc::Cancelled, "the job has failed");
    return {};
}

std::optional<Error> JobState::failure() {
    const std::lock_guard lock(mutex_);
    return failure_;
}

Result<> JobState::count(const std::string& counter, int64_t amount) {
    const std::lock_guard lock(mutex_);
    if (counters_.size() == kCountersMax && !counters_.contains(counter))
        return fail(Errc::Limit, "a job has at most 1000 counters (mapreduce-counters-max)");
    int64_t& sum = counters_[counter];
    if (!__builtin_add_overflow(sum, amount, &sum)) return {};
    return fail(Errc::Limit, "the counter " + counter + " does not fit into 64 bits");
}

std::map<std::string, int64_t> JobState::counters() {
    const std::lock_guard lock(mutex_);
    return counters_;
}

void JobState::show(const std::string& progress) {
    const std::lock_guard lock(mutex_);
    progress_.show(progress);
}

void JobState::relay(std::string_view line) {
    if (quiet_) return;
    const std::lock_guard lock(mutex_);
    progress_.clear();
    std::fwrite(line.data(), 1, line.size(), stderr);
    std::fputc('\n', stderr);
}

void JobState::end_progress() {
    const std::lock_guard lock(mutex_);
    progress_.clear();
}

}  // namespace asterias::mapreduce
