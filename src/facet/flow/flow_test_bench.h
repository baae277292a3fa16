// facet/flow/flow_test_bench.h: a flow store whose timer and worker the test drives.
#pragma once

#include "facet/all/kv_test_store.h"
#include "facet/flow/store.h"
#include "facet/flow/tasks.h"

namespace asterias::flow {

struct Bench {
    kv::Store store;

    kv::Reply run(resp::CommandId command, const std::vector<std::string>& texts) {
        auto request = read_request(command, kv::bytes_of_all(texts));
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
    void report(const Task& task, FlowOutcome outcome, const std::string& json = "null") {
        const StepResult result{StepResult::Form::Json, 200, {}, Bytes::copy(json)};
        exchange({.reports = {{task.claim, outcome, "it has failed", result}}});
    }
    bool commit(const Task& task) {
        return store.run(commit_of({task.claim})).kind != kv::Reply::Kind::Error;
    }

    Head head() const { return store.head<Head>(); }
    size_t pass(int64_t ms) { return store.pass<Head>(ms, kv::Facet::Flows, kTimerLease); }
    std::string tables() const { return store.tables(); }
};

}  // namespace asterias::flow
