#include "tool/mapreduce/job.h"

#include <algorithm>
#include <csignal>
#include <cstdio>

#include "base/ascii.h"
#include "client/console/text.h"

namespace asterias::mapreduce {
namespace {

struct Scheme {
    std::string_view prefix;
    Location::Kind kind;
};
// Location::text() prints the first scheme listed for a kind.
constexpr Scheme kSchemes[] = {{"files:", Location::Kind::Files},
                               {"keyspace:", Location::Kind::Keyspace},
                               {"topic:", Location::Kind::Topic},
                               {"s3://", Location::Kind::Files}};

std::atomic<bool> was_signalled = false;

}  // namespace

std::string Location::text() const {
    const auto* scheme = std::ranges::find(kSchemes, kind, &Scheme::kind);
    return scheme == std::end(kSchemes) ? name : std::string(scheme->prefix) + name;
}

Result<Location> location_of(std::string_view text) {
    const auto refuse = [text] {
        return fail(Errc::InvalidArgument,
                    "'" + app::shown(text) +
                        "' is not a location; write a local path, files:BUCKET/PATH, "
                        "keyspace:NAME, topic:NAME, or - for the standard stream");
    };
    if (text == "-") return Location{Location::Kind::Standard, "-"};
    for (const Scheme& scheme : kSchemes) {
        if (lower_case(text.substr(0, scheme.prefix.size())) != scheme.prefix) continue;
        std::string_view name = text.substr(scheme.prefix.size());
        while (name.starts_with('/'))
            name.remove_prefix(1);
        if (name.empty()) return refuse();
        return Location{scheme.kind, std::string(name)};
    }
    if (text.empty() || text.contains("://")) return refuse();
    return Location{Location::Kind::Local, std::string(text)};
}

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
