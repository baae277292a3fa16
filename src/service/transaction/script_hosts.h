// service/transaction/script_hosts.h: what the scripts that a shard coordinates share:
// interpreters, threads, cursors of SCAN, and the ways to the log and to subscribers. Threading:
// one shard.
#pragma once

#include <deque>

#include "base/log.h"
#include "facet/across/remote_script.h"
#include "port/engine.h"
#include "port/sync.h"
#include "service/execute/execute.h"
#include "service/pubsub/messages.h"
#include "service/questions/node_answers.h"

namespace asterias::txn {

class ScriptHosts {
public:
    // The references outlive this. `engine` only lends its threads.
    ScriptHosts(port::Shard& shard, port::Engine& engine, const execute::Strategy& strategy,
                pubsub::Messages& messages, Log log)
        : shard_(shard),
          engine_(engine),
          messages_(messages),
          log_(log),
          answers_(shard, [&strategy] { return *strategy.script_gateway; }) {}

    // Runs the script once, on another thread if it is long.
    port::Task<std::optional<across::Remote::Result>> run(
        std::shared_ptr<across::RemoteScript> script);
    execute::ScriptSettings settings() const { return answers_.settings(); }
    void publish(const std::vector<kv::Published>& published);

private:
    std::shared_ptr<kv::ScriptHost> lend(bool is_on_loop);
    void take_back(kv::ScriptHost& host, bool is_done);
    port::Task<> wait_for_thread();
    void release_thread();

    port::Shard& shard_;
    port::Engine& engine_;
    pubsub::Messages& messages_;
    Log log_;
    questions::NodeAnswers answers_;
    std::vector<std::shared_ptr<kv::Interpreters>> idle_;
    std::shared_ptr<const kv::ScanPlaces> places_;
    std::deque<uint64_t> cursors_;  // the keys of places_, oldest first
    size_t threads_ = 0;
    std::deque<std::shared_ptr<port::Signal>> waiting_;  // for a thread
    Instant logged_since_;
    size_t logged_ = 0;
};

}  // namespace asterias::txn
