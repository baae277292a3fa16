#include "sim/world/talkers/consumer.h"

#include "wire/errors/kinds.h"

namespace asterias::sim {
namespace {

constexpr double kLeaves = 0.03;  // the probability of disconnecting after a page

bool is_counter(std::string_view key) { return key.contains("counter"); }

}  // namespace

void Consumer::ask() {
    asks_ = true;
    say("ASTERIAS.FEED PREFIX '' CURSOR '" + cursor_ + "' BLOCK 500 COUNT " +
        std::to_string(prng_.chance(0.5) ? prng_.between(1, 8) : 1000) + "\r\n");
}

void Consumer::step() {
    if (!asks_ && !has_failed_) ask();
}

void Consumer::take(const resp::Value& page) {
    asks_ = false;
    if (has_failed_) return;
    if (page.is_error()) {
        // A request without a cursor may have begun before the history was turned on.
        const bool began_early = cursor_.empty() && errors::is(page.text.view(), errors::Compacted);
        has_failed_ = !began_early && !errors::is(page.text.view(), errors::ClusterDown);
        if (has_failed_) breaches_.push_back("a consumer of the feed receives " + page.describe());
        return hang_up();
    }
    if (cursor_.empty()) {
        if (page.items[3].integer == 0) return;  // no history yet
        began_ = seen_.now();
    }
    for (const resp::Value& event : page.items[5].items) {
        take_event(event);
        // The consumer may disconnect here, and resume from the middle of the page.
        cursor_ = field_of(event, "cursor").text.str();
        if (prng_.chance(kLeaves / 10)) return hang_up();
    }
    cursor_ = field_of(page, "cursor").text.str();
    if (prng_.chance(kLeaves)) hang_up();
}

void Consumer::take_event(const resp::Value& event) {
    const std::string key = field_of(event, "key").text.str();
    if (!is_counter(key) || has_failed_) return;
    const uint64_t value = std::stoull(field_of(event, "value").text.str());
    auto& values = values_[key];
    has_failed_ = !values.empty() && value <= *values.rbegin();
    if (has_failed_)
        breaches_.push_back("the feed has " + key + " = " + std::to_string(value) + " behind " +
                            std::to_string(*values.rbegin()));
    values.insert(value);
}

// A request with a client-chosen ID that is resent may have taken effect at its first attempt.
std::string Consumer::missing() const {
    if (cursor_.empty()) return "a consumer of the feed has no cursor";
    for (const Op& op : merge_requests(seen_.recorder.history())) {
        if (op.kind != OpKind::Incr || op.outcome != Outcome::Ok || op.invoked <= began_ ||
            !is_counter(op.keys[0]))
            continue;
        const auto found = values_.find(op.keys[0]);
        if (found == values_.end() || !found->second.contains(std::stoull(*op.results[0])))
            return "the feed lacks " + print(op);
    }
    return {};
}

}  // namespace asterias::sim
