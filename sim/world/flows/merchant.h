// sim/world/flows/merchant.h: a machine that starts, signals and cancels runs of one flow, serves
// their calls, and judges their effects when the faults have ended (`world flows=N`).
// 1. Every run whose start was acknowledged ends completed, compensated or stuck.
// 2. A completed run has each effect, and none of a compensation.
// 3. A compensated run has, for each effect, that of its compensation.
// 4. A transaction or a message has happened once if its step is done, and else not at all.
// 5. A call has the same Idempotency-Key each time, and shares it with no other one.
#pragma once

#include <map>
#include <set>

#include "sim/world/client.h"
#include "sim/world/flows/asker.h"
#include "sim/world/flows/web_server.h"
#include "wire/json/json.h"

namespace asterias::sim {

// The HTTP service that the flows of one merchant call. It notes each request as an effect, and is
// often mute or unwilling.
class SagaService final : public WebServer {
public:
    // `breaches` outlives it.
    SagaService(port::Shard& shard, const std::string& host, std::vector<std::string>& breaches,
                Prng prng)
        : WebServer(shard, host, prng), breaches_(breaches) {}

    // The paths are /VERB/ID, with the verbs pay, refund, ship and recall.
    bool has_done(const std::string& verb, const std::string& id) const {
        return done_.contains("/" + verb + "/" + id);
    }
    uint64_t repeats() const { return repeats_; }

private:
    int serve(const std::string& path, const std::string& key, std::string_view) override;

    std::vector<std::string>& breaches_;
    std::map<std::string, std::string> keys_, paths_;  // by path, and by Idempotency-Key
    std::set<std::string> done_;
    uint64_t repeats_ = 0;
};

class Merchant final : private Asker {
public:
    // `address` is the name of its machine. The transactions also write into `keyspace`, unless
    // that is empty. `seen` outlives it.
    Merchant(port::Shard& shard, const std::string& address, std::vector<port::Address> doors,
             const std::string& keyspace, Observations& seen, Prng prng);

    // Empty once the clients have stopped, and all runs are judged.
    std::string missing() const;
    // How often each thing has happened that the scenario is for.
    std::map<std::string, uint64_t> sites() const;

private:
    void step() override;
    void think() override;
    // The state of the run may no longer allow it.
    void change(std::vector<std::string> words);
    void act();
    void audit_next();
    void judge_calls(const json::Value& run);
    void ask_for_lists(const json::Value& run);
    void judge_messages(const resp::Value& messages);
    void breach(const json::Value& run, const std::string& what);

    Observations& seen_;
    const std::string name_;
    const std::vector<std::string> prefixes_;  // of the lists that the transactions write
    SagaService service_;
    bool is_done_ = false;
    uint64_t started_ = 0, judged_ = 0;  // the ID of a run is its number, from 1
    std::multiset<std::string> mailed_;
    std::string waits_for_ = "the clients have not stopped";
    std::map<std::string, uint64_t> sites_;
};

}  // namespace asterias::sim
