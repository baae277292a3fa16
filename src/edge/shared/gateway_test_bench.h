// edge/shared/gateway_test_bench.h: a store and a hub of messages that the test plays.
#pragma once

#include <deque>
#include <map>

#include "base/glob.h"
#include "edge/shared/gateway.h"

namespace asterias::edge {

// Keeps what it is given; the test answers in any order.
struct Played : execute::Strategy {
    struct Asked {
        execute::Request request;
        execute::Completion done;
    };
    std::deque<Asked> asked;  // a completion may ask again while it runs
    size_t nobody_leads = 0;
    size_t crowd = SIZE_MAX;  // so many under way are a crowd
    size_t answered = 0;
    bool crowded() const override { return asked.size() - answered >= crowd; }
    size_t stranded() const override { return nobody_leads; }
    void execute(execute::Request request, execute::Completion done) override {
        asked.push_back({std::move(request), std::move(done)});
    }
    execute::Listing there{7, {KeyspaceId(1)}};
    void answer(size_t i, kv::Reply reply) {
        ++answered;
        asked[i].done({std::move(reply), {}, std::make_shared<execute::Listing>(there)});
    }
};

// The messages of one shard, as a hub that has no others keeps them; the test confirms.
struct FakeMessages : pubsub::Messages {
    std::map<pubsub::Kind, std::map<std::string, std::map<uint64_t, pubsub::Listener*>>> names_of;
    Taken taken = Taken::Known;
    std::vector<port::Callback> unconfirmed;
    std::vector<std::string> published;
    bool busy = false;  // answers wait for the test
    std::deque<port::Callback> waiting;

    Taken subscribe(uint64_t id, pubsub::Listener& listener, pubsub::Kind kind,
                    const std::vector<std::string>& names, port::Callback known) override {
        if (taken == Taken::Full) return taken;
        for (const auto& name : names)
            names_of[kind][name].emplace(id, &listener);
        if (taken == Taken::Later) unconfirmed.push_back(std::move(known));
        return taken;
    }
    void unsubscribe(uint64_t id, pubsub::Kind kind, std::string_view name) override {
        auto& names = names_of[kind];
        const auto it = names.find(std::string(name));
        if (it != names.end() && it->second.erase(id) && it->second.empty()) names.erase(it);
    }
    template <typename Answer>
    std::optional<Answer> now_or(Later<Answer> later, Answer answer) {
        if (!busy) return answer;
        waiting.push_back([l = std::move(later), a = std::move(answer)]() mutable { l(a); });
        return {};
    }
    std::optional<uint64_t> publish(pubsub::Message m, Later<uint64_t> later) override {
        return now_or(std::move(later), give_all(m));
    }
    void announce(pubsub::Message m) override { give_all(m); }
    std::optional<Names> names(pubsub::Kind kind, std::string_view pattern,
                               Later<Names> later) override {
        Names found;
        for (const auto& name : names(kind))
            if (glob_match(pattern, name)) found.push_back(Bytes::copy(name));
        return now_or(std::move(later), std::move(found));
    }
    uint64_t give_all(const pubsub::Message& m) {
        published.push_back(m.payload.str());
        uint64_t count = 0;
        const auto give = [&](const auto& listeners, const std::string* pattern) {
            for (const auto& [id, listener] : listeners)
                ++count, listener->on_message(m, pattern);
        };
        for (const auto& [name, listeners] : names_of[m.kind])
            if (name == m.channel.view()) give(listeners, nullptr);
        if (m.kind == pubsub::Kind::Shard) return count;
        for (const auto& [pattern, listeners] : names_of[pubsub::Kind::Pattern])
            if (glob_match(pattern, m.channel.view())) give(listeners, &pattern);
        return count;
    }
    std::vector<std::string> names(pubsub::Kind kind) const {
        std::vector<std::string> out;
        if (names_of.contains(kind))
            for (const auto& [name, listeners] : names_of.at(kind))
                out.push_back(name);
        return out;
    }
    size_t name_count(pubsub::Kind kind) const override { return names(kind).size(); }
    uint64_t listeners(pubsub::Kind kind, std::string_view name) const override {
        const auto of_kind = names_of.find(kind);
        if (of_kind == names_of.end()) return 0;
        const auto it = of_kind->second.find(std::string(name));
        return it == of_kind->second.end() ? 0 : it->second.size();
    }
};

}  // namespace asterias::edge
