#include "facet/script/budget.h"

#include "facet/script/call.h"

namespace asterias::kv {
namespace {

// The counted work normally moves a script off the loop long before this.
constexpr Duration kOnLoopMost = milliseconds(10);
// More than a machine does. Where time stands still, counted work takes the place of the clock.
constexpr uint64_t kWorkInMillisecond = 4'000'000;
constexpr size_t kLogLinesMost = 16;

Duration time_used(const ScriptHost& host) {
    if (host.clock) return host.since(host.began_at);
    return microseconds(host.work / (kWorkInMillisecond / 1000));
}

}  // namespace

TimedHost::TimedHost(const Run& run, std::string_view activity)
    : context(run.context),
      host(*run.context.scripts),
      limits(decode_terms(run.c.values.at(kScriptTerms))),
      scope(script_scope(run.c.whole)),
      activity_(activity) {}

void TimedHost::spend(uint64_t work) {
    host.work += work;
    host.sequence->records().expect(work);
    const Duration taken = time_used(host);
    if (host.is_on_loop && taken > kOnLoopMost) throw MustWait{.is_long = true};
    if (host.is_killed.load(std::memory_order_relaxed)) throw Aborted{Reply::error(kKilled)};
    // A function in C that cannot be ended reports its work in advance, unseen by the clock.
    const Duration ahead = milliseconds(host.clock ? work / kWorkInMillisecond : 0);
    if (taken + ahead <= milliseconds(limits.script_timeout_ms)) return;
    host.timed_out = true;
    throw Aborted{
        error_of("ERR " + std::string(activity_) + " timeout: nothing was done, because it " +
                 "ran for more than " + std::to_string(limits.script_timeout_ms) +
                 " ms (script-timeout). Let it do less at a time, or raise the setting" +
                 (scope == 0 ? ""
                             : ". An application gets a fifteenth of it, unless asterias app set "
                               "--script-timeout gives it another time"))};
}

double TimedHost::seconds_used() const {
    int64_t micros = time_used(host) / microseconds(1);
    if (host.reach) micros = host.reach->repeated_time(Reach::Clock::Used, micros);
    return static_cast<double>(micros) / 1e6;
}

Reply TimedHost::call(const resp::Request&) {
    return Reply::error("ERR redis.call/pcall can only be called inside a script invocation");
}

void TimedHost::log(bool is_warning, std::string_view text) {
    if (host.lines.size() < kLogLinesMost) host.lines.push_back({is_warning, std::string(text)});
}

lua::Interpreter& TimedHost::interpreter(bool reads_only) const {
    if (!host.interpreters) host.interpreters = std::make_shared<Interpreters>();
    return reads_only ? host.interpreters->reading : host.interpreters->writing;
}

}  // namespace asterias::kv
