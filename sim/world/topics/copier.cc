#include "sim/world/topics/copier.h"

#include "wire/json/json.h"

namespace asterias::sim {
namespace {

constexpr uint64_t kCopiedKeysMost = 300;

}  // namespace

Copier::Copier(port::Shard& shard, const std::string& address, std::vector<port::Address> doors,
               Observations& seen, Prng prng)
    : Asker(shard, std::move(doors), seen.strange, prng),
      seen_(seen),
      name_("copier" + address.substr(address.rfind('.') + 1)),
      changes_(name_ + ".changes") {
    questions_.push_back({{"TOPIC.CREATE", name_}});
}

void Copier::think() {
    if (!has_topics_) {
        // The keyspace may have no history yet.
        const auto go_on = [this](const resp::Value& made) { has_topics_ = !made.is_error(); };
        questions_.push_back({{"TOPIC.CREATE", changes_, "KEYSPACE", "default"}, go_on, "ERR"});
        return;
    }
    has_stopped_ = seen_.stopping;
    if (!has_stopped_ && written_ < kCopiedKeysMost && prng_.chance(0.4)) {
        questions_.push_back({{"SET", key_of(++written_), "1", "NX"}});
    } else if (prng_.chance(0.6)) {
        questions_.push_back(
            {{"TOPIC.READ", changes_, "GROUP", name_, "COUNT", "100", "WAIT", "50"},
             std::bind_front(&Copier::copy, this)});
    } else if (prng_.chance(0.9)) {
        questions_.push_back({{"TOPIC.READ", name_, "FROM", "earliest", "COUNT", "1000"},
                              std::bind_front(&Copier::audit, this)});
    } else {
        trimmed_ = audited_;
        questions_.push_back({{"TOPIC.TRIM", name_, std::to_string(trimmed_)}});
    }
}

void Copier::copy(const resp::Value& page) {
    const std::vector<resp::Value> records = field_of(page, "records").items;
    if (records.empty()) return;
    Question all{{"TOPIC.COMMIT", changes_, name_, field_of(page, "cursor").text.str(), "IF",
                  field_of(page, "committed").text.str()},
                 [this](const resp::Value& reply) { conflicts_ += reply.is_error(); },
                 "CONFLICT"};
    for (const resp::Value& record : records) {
        const std::string key = field_of(record, "key").text.str();
        const std::string event = field_of(record, "value").text.str();
        if (json::parse_or_null(event).string("event") == "gap")
            breaches_.push_back(changes_ + " has " + event);
        if (key.starts_with(name_ + "-")) all.together.push_back({"TOPIC.APPEND", name_, key});
    }
    questions_.push_back(std::move(all));
}

void Copier::audit(const resp::Value& page) {
    uint64_t offset = trimmed_;
    for (const resp::Value records = field_of(page, "records");
         const auto& record : records.items) {
        const int64_t found = field_of(record, "offset").integer;
        const std::string key = field_of(record, "value").text.str();
        if (std::cmp_not_equal(found, offset) || key != key_of(offset + 1)) {
            breaches_.push_back(name_ + " has " + key + " at " + std::to_string(found) +
                                ", where " + key_of(offset + 1) + " is due");
            return;
        }
        audited_ = std::max(audited_, ++offset);
    }
}

std::string Copier::missing() const {
    if (!has_stopped_) return "the commands of " + name_ + " do not end";
    return audited_ < written_ ? key_of(audited_ + 1) + " is never copied" : "";
}

std::map<std::string, uint64_t> Copier::sites() const {
    return {{"capture.copied", audited_}, {"capture.conflicts", conflicts_}};
}

}  // namespace asterias::sim
