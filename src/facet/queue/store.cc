#include "facet/queue/store.h"

#include "base/awake.h"
#include "core/recovery/jumps.h"
#include "core/store/lease.h"
#include "facet/queue/groups/mail.h"

namespace asterias::queue {
namespace {

constexpr size_t kBudget = 512;
// Notifications carry deliveries up to these limits. Beyond them, gateways fetch the deliveries.
constexpr size_t kNotificationBytesMax = 3900, kNotifiedSessionsMax = 256;
// Each group counts in a range of its own, so the ID of a dead letter is unique in any queue.
constexpr uint64_t kNumbersOfGroup = uint64_t{1} << 44;

}  // namespace

Store::Store(kv::Run& run) : FacetStore(run), budget(kBudget) {
    const int64_t wall_ms = run.context.now_ms;
    head.now_ms = head.wall_ms = wall_ms;
    bool went_back = false;
    if (exists()) {
        head = decoded<Head>(stored_head());
        went_back = wall_ms < head.wall_ms;
        const bool is_restored = head.label != run.stored(0)->commit_time.value;
        head.epoch += is_restored;
        // Skip ahead: consumers may have seen IDs of lost messages, and treat reuse as duplicates.
        if (is_restored || recovery::jumps_between(run.stored(0)->version, run.context.revision))
            skip_numbers();
        const int64_t before_ms = head.now_ms;
        head.now_ms += std::max<int64_t>(0, wall_ms - std::exchange(head.wall_ms, wall_ms));
        if (!is_restored) head.stood_ms += standstill_ms(before_ms, head.armed_ms, head.now_ms);
    }
    head.label = run.context.commit_time.value;
    // The store's clock stands still until the head has a wall time that is not in the future.
    if (!went_back) head_before_ = encode(head);
}

// In a paused cluster, only the label of the entry has the true time.
void Store::skip_numbers() {
    const kv::Context& context = run().context;
    const auto wall_ms =
        std::max<uint64_t>(context.now_ms, (context.commit_time.value >> 12) / 1000);
    head.last_number = std::max(head.last_number, wall_ms * 1000 + head.group * kNumbersOfGroup);
}

void Store::become(uint64_t group) {
    if (std::exchange(head.group, group) != group) skip_numbers();
}

void Store::finish() {
    for (const auto& [key, entry] : cache<Definition>().entries)
        if (entry.value && entry.value->home != kOwner && encode(*entry.value) != entry.stored)
            post_definition(*this, number_at(key, 1), *entry.value);
    std::apply([this](auto&... all) { (all.write_back(*this), ...); }, caches_);
    send_notifications();
    arm_timer();
    const Bytes content = encode(head);
    if (writes() > 0 || content != head_before_) store_head(content);
}

void Store::send_notifications() {
    for (const auto& [id, queue] : queues_)
        if (queue.state && queue.had_ready != (queue.state->ready > 0))
            kv::ring(run(), notification_of_queue(queue.definition->name.view()),
                     queue.had_ready ? kv::kPresent : Bytes());
    for (auto& [session, news] : news_) {
        const bool fits =
            news.bytes <= kNotificationBytesMax && news_.size() <= kNotifiedSessionsMax;
        kv::ring(run(), notification_of_session(session),
                 fits ? encode(news.report, news.bytes) : Bytes());
    }
}

void Store::arm_timer() {
    const int64_t wanted_ms = head.chores > 0 ? now() : head.timers > 0 ? head.look_ms : 0;
    if (wanted_ms == 0 || (head.armed_ms != 0 && head.armed_ms <= wanted_ms)) return;
    head.armed_ms = wanted_ms;
    kv::begin_lease(run(), kTimerLease, std::max<int64_t>(1, wanted_ms - now()));
}

// So an application that uses up queue-definitions-max does not stop the others.
bool Store::has_reserve(const std::string& host) {
    if (host == kRootHost || head.definitions >= 2 * kDefinitionsMax) return false;
    size_t left = kDefinitionsReserved;
    const auto take = [&](const std::string& prefix) {
        auto found = left == 0 ? std::vector<kv::Pair>() : with_prefix(prefix, left);
        left -= found.size();
        return found;
    };
    const Bytes start = Name{host, ""}.full();
    take(key_of(Kind::QueueName, start));
    for (const kv::Pair& exchange : take(key_of(Kind::ExchangeName, start)))
        take(key_of(Kind::Binding, decoded<Number>(exchange.value).value));
    return left > 0;
}

Checked<> Store::check_room_for_definition(const std::string& host) {
    if (head.definitions < kDefinitionsMax || has_reserve(host)) return {};
    return fault(Code::PreconditionFailed,
                 "the cluster has 1000000 queues, exchanges and bindings (queue-definitions-max); "
                 "delete some");
}

std::optional<Queue> Store::queue(uint64_t id) {
    auto at = queues_.find(id);
    if (at == queues_.end()) {
        std::optional<State>& state = cache<State>().load(*this, key_of(Kind::State, id));
        if (!state) return std::nullopt;
        const Opened opened{cache<Definition>().load(*this, key_of(Kind::Definition, id)), state,
                            state->ready > 0};
        CHECK(opened.definition.has_value(), "a queue has a definition");
        at = queues_.emplace(id, opened).first;
    }
    if (!at->second.state) return std::nullopt;
    return Queue{id, *at->second.definition, *at->second.state};
}

std::optional<Queue> Store::queue(const Bytes& name) {
    const auto id = get_as<Number>(key_of(Kind::QueueName, name));
    return id ? queue(id->value) : std::nullopt;
}

void Store::set_timer(int64_t at_ms, std::string_view key) {
    if (head.timers++ == 0) {
        head.timed_from_ms = now();
        head.look_ms = now() + kLookAheadMs;
    }
    head.timed_from_ms = std::min(head.timed_from_ms, at_ms);
    head.look_ms = std::min(head.look_ms, at_ms);
    put(key_of(Kind::Timer, static_cast<uint64_t>(at_ms), key), kv::kPresent);
}

void Store::clear_timer(int64_t at_ms, std::string_view key) {
    --head.timers;
    remove(key_of(Kind::Timer, static_cast<uint64_t>(at_ms), key));
}

void Store::announce(std::string_view session, const Claim& claim) {
    if (senders.contains(Bytes::literal(session))) return;
    auto at = news_.find(session);
    if (at == news_.end()) at = news_.emplace(session, SessionNotification()).first;
    SessionNotification& news = at->second;
    news.bytes += claim.message.apart ? kNotificationBytesMax + 1 : claim.message.bytes_expected();
    news.report.next_claim = claim.number + 1;
    if (news.bytes <= kNotificationBytesMax) news.report.claims.push_back(claim);
}

}  // namespace asterias::queue
