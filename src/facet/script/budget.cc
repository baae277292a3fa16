#include "facet/script/budget.h"

#include "facet/script/call.h"

namespace asterias::kv {
namespace {

// The counted work normally moves a script off the loop long before this.
constexpr Duration kOnLoopMost = milliseconds(10);
// More than a machine does, so that the clock decides where there is one.
constexpr uint64_t kWorkInMillisecond = 4'000'000;
constexpr size_t kLogLinesMost = 16;

}  // namespace

TimedHost::TimedHost(const Run& run, std::string_view activity)
    : context(run.context),
      host(*run.context.scripts),
      limits(decode_terms(run.c.values.at(kScriptTerms))),
      activity_(activity) {}

void TimedHost::spend(uint64_t work) {
    host.work += work;
    host.sequence->records().expect(work);
    const Duration taken = host.since(host.began_at);
    if (host.is_on_loop && taken > kOnLoopMost) throw MustWait{.is_long = true};
    if (taken <= milliseconds(limits.script_timeout_ms) &&
        host.work <= kWorkInMillisecond * limits.script_timeout_ms)
        return;
    host.timed_out = true;
    throw Aborted{error_of("ERR " + std::string(activity_) +
                           " timeout: nothing was done, because it " + "ran for more than " +
                           std::to_string(limits.script_timeout_ms) +
                           " ms (script-timeout). Let it do less at a time, or raise the setting")};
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
