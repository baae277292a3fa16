#include "sim/world/flows/subscriber.h"

#include "wire/json/json.h"
#include "wire/json/writer.h"

namespace asterias::sim {
namespace {

constexpr uint64_t kWritesMost = 300;

std::string delivery_rule(const std::string& name) {
    return json::Object()
        .add("service", name)
        .add("queue", name)
        .add("feed", json::Object().add("prefix", name + "-"))
        .add("lease", "3s")
        .add("timeout", "2s")
        .text();
}

}  // namespace

// The window of deduplication outlasts every jump of a wall clock.
Subscriber::Subscriber(port::Shard& shard, const std::string& address,
                       std::vector<port::Address> doors, Observations& seen, Prng prng)
    : Asker(shard, std::move(doors), seen.strange, prng.split()),
      WebServer(shard, address, prng.split()),
      seen_(seen),
      name_("mailer" + address.substr(address.rfind('.') + 1)) {
    questions_.push_back({{"SERVICE.REGISTER", name_, name_, address, std::to_string(kPort)}});
    questions_.push_back({{"QUEUE.CREATE", name_, "ATTEMPTS", "1000", "BACKOFF", "100",
                           "BACKOFFMAX", "1000", "DEDUPWINDOW", "31536000000"}});
}

void Subscriber::step() {
    is_calm = seen_.stopping;
    Asker::step();
}

void Subscriber::think() {
    if (stage_ == Stage::AwaitsHistory) {
        const auto begin = [this](const resp::Value& page) {
            if (field_of(page, "history").integer == 0) return;
            questions_.push_back({{"PROXY.SET", "delivery", name_, delivery_rule(name_)}});
            stage_ = Stage::AwaitsCursor;
        };
        questions_.push_back({{"ASTERIAS.FEED", "PREFIX", name_ + "-"}, begin});
    } else if (stage_ == Stage::AwaitsCursor) {
        const auto go_on = [this](const resp::Value& info) {
            if (!info.is_error()) stage_ = Stage::Writes;
        };
        questions_.push_back({{"QUEUE.INFO", "delivery:" + name_ + ":cursor"}, go_on, "NOTFOUND"});
    } else if (seen_.stopping) {
        stage_ = Stage::HasStopped;
    } else if (written_ < kWritesMost && Asker::prng_.chance(0.3)) {
        write();
    }
}

void Subscriber::write() {
    const std::string subject = name_ + "-" + std::to_string(++written_);
    if (Asker::prng_.chance(0.7))
        questions_.push_back({{"SET", subject, "1", "NX"}});
    else
        questions_.push_back({{"QUEUE.PUT", name_, subject, "DEDUP", subject}});
}

int Subscriber::serve(const std::string&, const std::string& key, std::string_view body) {
    const std::string subject =
        body.starts_with('{') ? json::parse_or_null(body).string("key") : std::string(body);
    if (!subject.starts_with(name_ + "-"))
        breaches_.push_back(name_ + " receives " + std::string(body));
    else if (key.empty() || keys_.try_emplace(subject, key).first->second != key ||
             subjects_.try_emplace(key, subject).first->second != subject)
        breaches_.push_back("the delivery of " + subject + " has the Idempotency-Key '" + key +
                            "', which is not its own");
    repeats_ += accepted_.contains(subject);
    if (!is_calm && WebServer::prng_.chance(0.1)) return WebServer::prng_.chance(0.5) ? 500 : 0;
    accepted_.insert(subject);
    return 200;
}

std::string Subscriber::missing() const {
    if (stage_ != Stage::HasStopped) return "the commands of " + name_ + " do not end";
    for (uint64_t number = 1; number <= written_; ++number)
        if (const std::string subject = name_ + "-" + std::to_string(number);
            !accepted_.contains(subject))
            return subject + " is never delivered";
    return "";
}

std::map<std::string, uint64_t> Subscriber::sites() const {
    return {{"deliveries.accepted", accepted_.size()}, {"deliveries.repeated", repeats_}};
}

}  // namespace asterias::sim
