#include "service/replica/scripts/scripting.h"

#include "facet/script/call.h"

namespace asterias::replica {
namespace {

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
