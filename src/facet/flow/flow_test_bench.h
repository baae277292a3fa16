// facet/flow/flow_test_bench.h: a store of flows with its leader's timer, and a worker by hand.
#pragma once

#include "core/store/lease.h"
#include "facet/all/kv_test_store.h"
#include "facet/flow/store.h"
#include "facet/flow/tasks.h"

namespace asterias::flow {

struct Bench {
    kv::Store store;

    kv::Reply run(resp::CommandId command, const std::vector<std::string>& texts) {
        std::vector<Bytes> words;
        words.reserve(texts.size());
        for (const std::string& text : texts)
            words.push_back(Bytes::copy(text));
        auto request = read_request(command, words);
        if (!request) return kv::error_of(request.error().context);
        request->user.name = "ann";
        return store.run(command_of(*request));
    }
    std::string say(resp::CommandId command, const std::vector<std::string>& texts) {
        return shown(run(command, texts));
    }
    // Starts a run of the flow "f".
    std::string start(const std::string& id, const std::string& steps,
                      const std::string& input = "{}") {
        return say(resp::CommandId::FlowStart,
                   {"f", "{\"step\":[" + steps + "]}", "ID", id, "INPUT", input});
    }
    json::Value show(const std::string& id) {
        return json::parse_or_null(run(resp::CommandId::FlowShow, {"f", id}).text.view());
    }

    Tasks exchange(const Exchange& sent) {
        return members::decode<Tasks>(store.run(command_of(sent)).text).value();
    }
    Tasks take(uint64_t room = 1000) { return exchange({.room = room}); }
    void report(const Task& task, Outcome outcome, const std::string& json = "null") {
        const StepResult result{StepResult::Form::Json, 200, {}, Bytes::copy(json)};
        exchange({.reports = {{task.claim, outcome, "it has failed", result}}});
    }
    bool commit(const Task& task) {
        return store.run(commit_of({task.claim})).kind != kv::Reply::Kind::Error;
    }

    Head head() const {
        const auto found =
            store.state.find(kv::data_key({}, kv::kFacetDatabase, kv::kFacetKey.view()));
        if (found == store.state.end()) return {};
        const Bytes value = kv::decode_record(found->second).value().value;
        return members::decode<Head>(value.suffix(kv::kCollectionHeadBytes)).value();
    }
    // The leader's timer runs only if the store has asked for it. Returns how often it has run.
    size_t pass(int64_t ms) {
        size_t calls = 0;
        const int64_t end_ms = store.now_ms + ms;
        for (Head now = head(); now.armed_ms; now = head(), ++calls) {
            const int64_t due_ms = now.wall_ms + now.armed_ms - now.now_ms;
            if (due_ms > end_ms) break;
            store.now_ms = std::max(store.now_ms, due_ms);
            store.run(kv::timer_command(kv::Facet::Flows, Bytes::literal(kTimerLease)));
        }
        store.now_ms = end_ms;
        return calls;
    }
    // The first byte of the own key of each element.
    std::string tables() const {
        std::string all;
        for (const auto& [key, value] : store.state)
            if (kv::is_element(key.view()) && key.size() > kv::kElementPrefixBytes)
                all += static_cast<char>(key[kv::kElementPrefixBytes]);
        return all;
    }
};

}  // namespace asterias::flow
