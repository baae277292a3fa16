#include "sim/world/flows/merchant.h"

#include "wire/json/writer.h"

namespace asterias::sim {
namespace {

constexpr uint64_t kRunsMost = 300, kRecentRuns = 8;
constexpr size_t kTake = 1, kMail = 2;  // places among the steps

// The transaction fails in its last command if the input says so.
std::string definition_for(const std::string& name, const std::vector<std::string>& prefixes) {
    const auto call = [&name](const std::string& verb) {
        return json::Object()
            .add("call", name)
            .add("path", "/" + verb + "/${run.id}")
            .add("timeout", "2s")
            .add("attempts", 3)
            .add("backoff", "100ms")
            .add("patience", "10s");
    };
    const auto pushes = [&prefixes](const char* word) {
        return json::Array::of(prefixes, [word](const std::string& prefix) {
            return json::Array().add("RPUSH").add(prefix + "${run.id}").add(word);
        });
    };
    const auto named = [](const char* step) { return json::Object().add("name", step); };
    const auto guard =
        json::Array().add("ASTERIAS.EXPECT").add(prefixes.back()).add("${input.lack}");
    json::Array steps;
    steps.add(named("pay").merge(call("pay")).add("compensation", call("refund")))
        .add(named("take")
                 .add("transaction", pushes("take").add(guard))
                 .add("compensation", json::Object().add("transaction", pushes("return"))))
        .add(named("mail").add("after", "pay").add("queue", name).add("body", "${run.id}"))
        .add(named("nap").add("after", "pay").add("sleep", "300ms"))
        .add(named("approve").add("signal", "approved").add("timeout", "2s"))
        .add(named("ship").merge(call("ship")).add("compensation", call("recall")));
    return json::Object().add("keep", "3650d").add("step", steps).text();
}

std::vector<std::string> list_prefixes(const std::string& name, const std::string& keyspace) {
    if (keyspace.empty()) return {name + "-"};
    return {name + "-", keyspace + ":" + name + "-"};
}

}  // namespace

// It may refuse a call that it has served before, as a service does whose credentials have changed.
int SagaService::serve(const std::string& path, const std::string& key, std::string_view) {
    if (key.empty() || keys_.try_emplace(path, key).first->second != key ||
        paths_.try_emplace(key, path).first->second != path)
        breaches_.push_back("the call " + path + " has the Idempotency-Key '" + key +
                            "', which is not its own");
    const std::string id = path.substr(path.rfind('/') + 1);
    if (path.starts_with("/ship/") && !has_done("pay", id))
        breaches_.push_back("the run " + id + " ships before it has paid");
    const bool is_repeated = done_.contains(path);
    repeats_ += is_repeated;
    if (!is_calm && prng_.chance(is_repeated ? 0.4 : 0.08)) return prng_.chance(0.7) ? 403 : 429;
    done_.insert(path);
    if (is_calm || prng_.chance(0.92)) return 200;
    return prng_.chance(0.5) ? 500 : 0;
}

Merchant::Merchant(port::Shard& shard, const std::string& address, std::vector<port::Address> doors,
                   const std::string& keyspace, Observations& seen, Prng prng)
    : Asker(shard, std::move(doors), seen.strange, prng),
      seen_(seen),
      name_("shop" + address.substr(address.rfind('.') + 1)),
      prefixes_(list_prefixes(name_, keyspace)),
      service_(shard, address, seen.strange, prng_.split()) {
    questions_.push_back(
        {{"SERVICE.REGISTER", name_, name_, address, std::to_string(SagaService::kPort)}});
    questions_.push_back({{"QUEUE.CREATE", name_}});
}

void Merchant::step() {
    service_.is_calm = seen_.stopping;
    Asker::step();
}

void Merchant::think() {
    if (!is_done_) seen_.stopping ? audit_next() : act();
}

void Merchant::change(std::vector<std::string> words) {
    questions_.push_back({std::move(words), {}, "CONFLICT"});
}

void Merchant::act() {
    if (started_ < kRunsMost && prng_.chance(0.15)) {
        const std::string id = std::to_string(++started_);
        const std::string input = json::Object().add("lack", prng_.chance(0.1) ? "x" : "").text();
        questions_.push_back(
            {{"FLOW.START", name_, definition_for(name_, prefixes_), "INPUT", input, "ID", id}});
        if (prng_.chance(0.7)) change({"FLOW.SIGNAL", name_, id, "approved"});
    }
    if (started_ == 0) return;
    const std::string recent =
        std::to_string(started_ - prng_.below(std::min(started_, kRecentRuns)));
    if (prng_.chance(0.03)) change({"FLOW.SIGNAL", name_, recent, "approved"});
    if (prng_.chance(0.02)) change({"FLOW.CANCEL", name_, recent});
    // Runs with an even ID stay stuck, so no late FLOW.RETRY changes them while they are judged.
    if (const uint64_t any = 1 + prng_.below(started_); any % 2 == 1 && prng_.chance(0.2))
        change({"FLOW.RETRY", name_, std::to_string(any)});
}

void Merchant::audit_next() {
    if (judged_ == started_) {
        waits_for_ = "the messages of " + name_ + " cannot be read";
        return questions_.push_back({{"QUEUE.PEEK", name_, "COUNT", "1000"},
                                     std::bind_front(&Merchant::judge_messages, this)});
    }
    const std::string id = std::to_string(judged_ + 1);
    waits_for_ = "the run " + name_ + " " + id + " does not end";
    const auto judge = [this, id](const resp::Value& reply) {
        if (reply.is_null()) return;
        const json::Value run = json::parse_or_null(reply.text.view());
        const bool is_stuck = run.string("state") == "stuck";
        if (is_stuck && judged_ % 2 == 0) return change({"FLOW.RETRY", name_, id});
        // Beside a stuck compensation, other steps may still be under way.
        for (const json::Value& step : run.array("steps"))
            for (const json::Value* action : {&step, &step["compensation"]})
                for (const char* state : {"ready", "running", "retrying"})
                    if (action->string("state") == state) return;
        ++judged_;
        ++sites_["flows." + run.string("state")];
        for (const json::Value& event : run.array("history"))
            sites_["flows.worker_lost"] += event.string("event") == "worker lost";
        if (run.array("steps")[kMail].string("state") == "done") mailed_.insert(id);
        judge_calls(run);
        ask_for_lists(run);
    };
    questions_.push_back({{"FLOW.WAIT", name_, id, "500"}, judge});
}

void Merchant::breach(const json::Value& run, const std::string& what) {
    breaches_.push_back("the run " + name_ + " " + run.string("id") + " is " + run.string("state") +
                        ", but " + what);
}

void Merchant::judge_calls(const json::Value& run) {
    const std::string id = run.string("id"), state = run.string("state");
    for (const auto& [verb, undoing] : {std::pair{"pay", "refund"}, {"ship", "recall"}}) {
        const bool is_done = service_.has_done(verb, id),
                   is_undone = service_.has_done(undoing, id);
        if (state == "completed" && (!is_done || is_undone))
            breach(run, std::string("its call to ") + verb + " is missing or compensated");
        if (state == "compensated" && is_done && !is_undone)
            breach(run, std::string("its call to ") + verb + " was never compensated");
    }
}

void Merchant::ask_for_lists(const json::Value& run) {
    const json::Value& take = run.array("steps")[kTake];
    std::string expected = take.string("state") == "done" ? " take" : "";
    if (take["compensation"].string("state") == "done") expected += " return";
    const std::string state = run.string("state");
    if (state != "stuck" && (expected == " take") != (state == "completed"))
        breach(run, "its transactions are {" + expected + " }");
    for (const std::string& prefix : prefixes_) {
        const auto judge = [this, run, expected](const resp::Value& list) {
            std::string found;
            for (const resp::Value& word : list.items)
                found += " " + word.text.str();
            if (found != expected)
                breach(run, "a list has {" + found + " }, not {" + expected + " }");
        };
        questions_.push_back({{"LRANGE", prefix + run.string("id"), "0", "-1"}, judge});
    }
}

void Merchant::judge_messages(const resp::Value& messages) {
    std::multiset<std::string> found;
    for (const resp::Value& message : messages.items)
        for (size_t i = 0; i + 1 < message.items.size(); i += 2)
            if (message.items[i].text.view() == "body")
                found.insert(message.items[i + 1].text.str());
    if (found != mailed_)
        breaches_.push_back("the queue " + name_ + " has " + std::to_string(found.size()) +
                            " messages, which are not those of the " +
                            std::to_string(mailed_.size()) + " steps that are done");
    is_done_ = true;
}

std::string Merchant::missing() const { return is_done_ ? "" : waits_for_; }

std::map<std::string, uint64_t> Merchant::sites() const {
    auto all = sites_;
    all["flows.call_repeated"] = service_.repeats();
    return all;
}

}  // namespace asterias::sim
