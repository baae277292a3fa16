#include "service/transaction/script_hosts.h"

#include "facet/script/limits.def"

namespace asterias::txn {

port::Task<std::optional<across::Remote::Result>> ScriptHosts::run(
    std::shared_ptr<across::RemoteScript> script) {
    const bool is_long = script->is_long();
    if (is_long) co_await wait_for_thread();
    const std::shared_ptr<kv::ScriptHost> host = lend(!is_long);
    const auto result = std::make_shared<std::optional<across::Remote::Result>>();
    if (is_long) {
        for (bool runs = true; runs;) {
            port::Engine::Work work = [script, host, result](port::EngineSnapshot&) {
                *result = script->run(*host);
            };
            co_await engine_.visit(shard_, engine_.snapshot(), std::move(work));
            runs = result->has_value();
            if (runs) runs = co_await answers_.answer(*host);
        }
        release_thread();
    } else {
        *result = script->run(*host);
    }
    take_back(*host, result->has_value());
    co_return std::move(*result);
}

port::Task<> ScriptHosts::wait_for_thread() {
    if (threads_ < across::kLongScriptsMax) {
        ++threads_;
        co_return;
    }
    const auto turn = waiting_.emplace_back(std::make_shared<port::Signal>(shard_));
    co_await turn->wait();
}

void ScriptHosts::release_thread() {
    if (waiting_.empty()) {
        --threads_;
        return;
    }
    waiting_.front()->notify();
    waiting_.pop_front();
}

std::shared_ptr<kv::ScriptHost> ScriptHosts::lend(bool is_on_loop) {
    auto host = std::make_shared<kv::ScriptHost>();
    if (!idle_.empty()) {
        host->interpreters = std::move(idle_.back());
        idle_.pop_back();
    }
    host->clock = shard_.clock().stopwatch();
    if (host->clock) host->made_at = host->began_at = host->clock();
    host->made_at_micros = shard_.clock().wall().micros;
    host->is_on_loop = is_on_loop;
    host->stores_sources = false;
    host->known_places = places_;
    answers_.lend(*host);
    return host;
}

void ScriptHosts::take_back(kv::ScriptHost& host, bool is_done) {
    answers_.take_back(host, is_done);
    if (host.interpreters && idle_.size() <= across::kLongScriptsMax)
        idle_.push_back(std::move(host.interpreters));
    if (!is_done) return;
    if (const Instant now = shard_.clock().now(); now - logged_since_ >= seconds(1)) {
        logged_since_ = now;
        logged_ = 0;
    }
    for (const auto& [is_warning, text] : host.lines) {
        if (++logged_ > kv::kScriptLogLinesMax) break;
        const std::string line = "a script logs: " + text;
        is_warning ? log_.warn(line) : log_.info(line);
    }
    if (host.places.empty()) return;
    // Scripts on other threads may be reading the present map.
    kv::ScanPlaces next = places_ ? *places_ : kv::ScanPlaces();
    for (const auto& place : host.places)
        if (next.insert(place).second) cursors_.push_back(place.first);
    for (; cursors_.size() > kv::kScriptCursorsMax; cursors_.pop_front())
        next.erase(cursors_.front());
    places_ = std::make_shared<const kv::ScanPlaces>(std::move(next));
}

void ScriptHosts::publish(const std::vector<kv::Published>& published) {
    for (const auto& [to_shard_channel, channel, payload] : published) {
        const auto kind = to_shard_channel ? pubsub::Kind::Shard : pubsub::Kind::Channel;
        messages_.publish({kind, channel, payload}, [](uint64_t) {});
    }
}

}  // namespace asterias::txn
