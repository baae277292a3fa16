#include "service/replica/leader/scripting.h"

#include <algorithm>
#include <set>

#include "facet/script/call.h"

namespace asterias::replica {
namespace {

constexpr Duration kRunningInterval = milliseconds(100);
constexpr size_t kWaitingKillsMost = 64;  // further ones wait in the queue

constexpr size_t kIdleInterpretersMost = 3;  // one for the shard and one per long command
constexpr Duration kTimeoutRemembered = seconds(300);

// `bounds` may name a new keyspace that is not yet in this node's catalogue.
bool has_all_keys_with(std::string_view prefix, KeyspaceId own, const catalogue::Boundary& bounds,
                       const catalogue::Catalogue* known) {
    const bool decides_keyspace = catalogue::prefix_of(prefix).has_value();
    const auto may_be_meant = [&](const std::string& name) { return name.starts_with(prefix); };
    if (bounds.fences(prefix) || std::ranges::any_of(bounds.fenced, may_be_meant)) return false;
    if (!known) return true;
    if (!known->belongs_to(own, prefix)) return false;
    const bool decides_slot = kv::hash_tag_of(prefix).size() < prefix.size();
    if (!decides_slot && !known->find(own)->slots.is_all()) return false;
    return decides_keyspace || std::ranges::all_of(known->keyspaces, [&](const auto& other) {
               return !may_be_meant(other.name) || known->belongs_to(own, other.name + ':');
           });
}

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

std::unique_ptr<kv::ScriptHost> Scripting::lend(const kv::Command& command,
                                                const catalogue::Boundary& bounds, bool on_loop) {
    if (!kv::uses_scripts(command)) return nullptr;
    auto host = std::make_unique<kv::ScriptHost>();
    if (!idle_.empty()) {
        host->interpreters = std::move(idle_.back());
        idle_.pop_back();
    }
    const port::Clock& clock = group_.parts.shard.clock();
    host->clock = clock.stopwatch();
    if (host->clock) host->made_at = host->began_at = host->clock();
    host->made_at_micros = clock.wall().micros;
    host->is_on_loop = on_loop;
    node_.lend(*host);
    host->stores_sources = group_.keyspace == catalogue::kDefault;
    const auto known = group_.parts.host.known_catalogue();
    const auto takes_no_keys = [](const catalogue::Keyspace& k) {
        return k.id == catalogue::kDefault || k.is_of_facet();
    };
    host->serves_all_keys = host->stores_sources && bounds.fenced.empty() &&
                            bounds.tracked.empty() &&
                            (!known || std::ranges::all_of(known->keyspaces, takes_no_keys));
    host->known_places = places_;
    if (!on_loop) {
        host->serves_all_with = [known, bounds, own = group_.keyspace](std::string_view prefix) {
            return has_all_keys_with(prefix, own, bounds, known.get());
        };
    }
    return host;
}

void Scripting::take_back(kv::ScriptHost& host, bool is_done) {
    if (host.interpreters && idle_.size() < kIdleInterpretersMost)
        idle_.push_back(std::move(host.interpreters));
    node_.take_back(host, is_done);
    if (!is_done) return;
    if (!host.lines.empty()) write_log(host);
    if (!host.places.empty()) remember_places(host.places);
    if (!host.timed_out) return;
    timeouts_.add();
    timed_out_at_ = group_.now();
}

void Scripting::write_log(const kv::ScriptHost& host) {
    if (group_.now() - logged_since_ >= seconds(1)) {
        logged_since_ = group_.now();
        logged_ = 0;
    }
    for (const auto& [is_warning, text] : host.lines) {
        if (++logged_ > kv::kScriptLogLinesMax) return;
        const std::string line = "group " + to_string(group_.id()) + ": a script logs: " + text;
        is_warning ? group_.log.warn(line) : group_.log.info(line);
    }
}

// Copies the map, because evaluations on other threads may be reading the current one.
void Scripting::remember_places(const kv::ScanPlaces& places) {
    kv::ScanPlaces next = places_ ? *places_ : kv::ScanPlaces();
    for (const auto& place : places)
        if (next.insert(place).second) cursors_.push_back(place.first);
    for (; cursors_.size() > kv::kScriptCursorsMax; cursors_.pop_front())
        next.erase(cursors_.front());
    places_ = std::make_shared<const kv::ScanPlaces>(std::move(next));
}

void Scripting::lose(const Answer& lost) {
    long_scripts_.lose(lost);
    idle_.clear();
    places_ = nullptr;
    cursors_.clear();
}

bool Scripting::has_timed_out() const {
    return timed_out_at_ && group_.now() - *timed_out_at_ < kTimeoutRemembered;
}

}  // namespace asterias::replica
