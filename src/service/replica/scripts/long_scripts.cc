#include "service/replica/scripts/long_scripts.h"

#include <algorithm>
#include <set>

#include "facet/script/call.h"

namespace asterias::replica {
namespace {

constexpr Duration kRunningInterval = milliseconds(100);
constexpr size_t kWaitingKillsMost = 64;  // further ones wait in the queue

}  // namespace

void LongScripts::add(const Origin& origin, std::shared_ptr<kv::ScriptHost> host) {
    scripts_.push_back({++last_serial_, origin, std::move(host)});
}

void LongScripts::remove(const kv::ScriptHost& host) {
    std::erase_if(scripts_, [&host](const Script& script) { return script.host.get() == &host; });
    answer_kills();
}

bool LongScripts::take_kill(const Origin& origin, bool has_killed) {
    if (!group_.leading || group_.stopped() || kills_.size() >= kWaitingKillsMost) return false;
    kills_.push_back({last_serial_, origin, has_killed});
    answer_kills();
    return true;
}

bool LongScripts::is_busy(const Script& script) const {
    const uint32_t threshold_ms = node_.settings().busy_after_ms;
    return threshold_ms > 0 && !script.host->is_killed &&
           script.host->since(script.host->made_at) >= milliseconds(threshold_ms);
}

void LongScripts::answer_kills() {
    for (const Kill& kill : std::exchange(kills_, {})) {
        bool has_killed = kill.has_killed, waits = false;
        for (const Script& script : scripts_) {
            if (script.serial > kill.up_to_serial || script.host->is_killed) continue;
            if (is_busy(script)) has_killed = script.host->is_killed = true;
            waits = true;
        }
        if (waits && !has_killed)
            kills_.push_back(kill);
        else
            group_.answer(kill.origin,
                          group_.done(has_killed ? kv::Reply::ok() : kv::Reply::error(kv::kNotBusy),
                                      group_.core->commit()));
    }
}

const LongScripts::Script* LongScripts::oldest_noticed() const {
    // Earlier versions know neither Running nor BehindScript.
    if (scripts_.empty() || group_.parts.host.level() < kv::Level::Packs) return nullptr;
    const Script& oldest = scripts_.front();
    return oldest.host->since(oldest.host->made_at) >= kRunningInterval ? &oldest : nullptr;
}

void LongScripts::tick(const port::PooledDeque<Incoming>& waiting) {
    if (!kills_.empty()) answer_kills();
    if (!oldest_noticed() || group_.now() < next_report_) return;
    next_report_ = group_.now() + kRunningInterval;
    report_running(waiting);
}

void LongScripts::report_running(const port::PooledDeque<Incoming>& waiting) {
    const auto report = [this](const Origin& origin) {
        group_.answer(origin, {Answer::Kind::Running, {}, {}, {}, {}});
    };
    for (const Script& script : scripts_)
        report(script.origin);
    for (const Kill& kill : kills_)
        report(kill.origin);
    std::set<session::SessionId> reported;
    for (const Incoming& request : waiting)
        if (!request.concluded && reported.insert(request.session).second) report(request.origin);
}

std::optional<Instant> LongScripts::refuses_until() const {
    if (!oldest_noticed()) return std::nullopt;
    const bool is_any_busy =
        std::ranges::any_of(scripts_, [this](const Script& script) { return is_busy(script); });
    return group_.now() + (is_any_busy ? seconds(24 * 3600) : kRefusalTravels);
}

void LongScripts::kill_all() {
    for (const Script& script : scripts_)
        script.host->is_killed = true;
}

void LongScripts::lose(const Answer& lost) {
    kill_all();
    scripts_.clear();
    for (const Kill& kill : std::exchange(kills_, {}))
        group_.answer(kill.origin, Answer(lost));
}

}  // namespace asterias::replica
