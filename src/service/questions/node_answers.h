// service/questions/node_answers.h: connects the kv::Questions of scripts with the gateway of their
// shard. Threading: one shard.
#pragma once

#include "facet/script/host.h"
#include "port/shard.h"
#include "port/task.h"
#include "service/execute/script_gateway.h"

namespace asterias::questions {

class NodeAnswers {
public:
    // `gateway` returns null while the shard has none.
    NodeAnswers(port::Shard& shard, std::function<execute::ScriptGateway*()> gateway)
        : shard_(shard), gateway_(std::move(gateway)) {}
    NodeAnswers(const NodeAnswers&) = delete;

    execute::ScriptSettings settings() const;
    // Requires: host.is_on_loop is set, and this object outlives a run on the loop.
    void lend(kv::ScriptHost& host);
    // If the script is not done, the next one that is lent to another thread gets its answers.
    void take_back(kv::ScriptHost& host, bool is_done);
    // Answers what a script on another thread has asked. Returns true if the result of that run is
    // void, and the script has to run again with the same host. `host` outlives the task.
    port::Task<bool> answer(kv::ScriptHost& host);

private:
    std::optional<kv::Reply> ask(const kv::Questions::Words& words,
                                 execute::ScriptGateway::Later later) const;

    port::Shard& shard_;
    const std::function<execute::ScriptGateway*()> gateway_;
    kv::Questions::Answers left_;  // by the script that has just left the loop
};

}  // namespace asterias::questions
