#include "facet/queue/leases.h"

#include <charconv>
#include <cstdio>

#include "facet/queue/topology.h"

namespace asterias::queue {
namespace {

constexpr size_t kTakenBytesMax = 8 * 1024 * 1024;
constexpr size_t kNumberDigits = 16;

void put_leased(Store& store, const std::string& key, Leased& leased, uint64_t lease_ms) {
    leased.message.timer_ms = store.now() + static_cast<int64_t>(lease_ms);
    leased.stood_ms = store.head.stood_ms;
    store.set_timer(leased.message.timer_ms, key);
    store.put(key, encode(leased, leased.message.bytes_expected()));
}

void remove_leased(Store& store, std::string_view key, Message& message) {
    store.clear_timer(std::exchange(message.timer_ms, 0), key);
    store.remove(key);
}

std::string receipt_of(uint64_t number, uint32_t secret) {
    char text[kReceiptDigits + 1];
    std::snprintf(text, sizeof text, "%016llx%08x", static_cast<unsigned long long>(number),
                  secret);
    return text;
}

std::optional<std::pair<std::string, Leased>> find_leased(Store& store, const Queue& queue,
                                                          std::string_view receipt) {
    uint64_t number = 0;
    const std::string_view digits = receipt.substr(0, kNumberDigits);
    std::from_chars(digits.begin(), digits.end(), number, 16);
    std::string key = key_of(Kind::Leased, number);
    auto leased = store.get_as<Leased>(key);
    if (!leased || leased->message.queue != queue.id ||
        receipt != receipt_of(number, leased->secret))
        return std::nullopt;
    return std::pair(std::move(key), std::move(*leased));
}

}  // namespace

std::vector<Taken> take(Store& store, const Queue& queue, uint64_t count, uint64_t lease_ms) {
    note_use(store, queue);
    Front front(store, queue);
    std::vector<Message> expired;
    std::vector<Taken> taken;
    for (size_t bytes = 0; taken.size() < count && bytes < kTakenBytesMax;) {
        auto message = hand_out(store, queue, front, expired);
        if (!message) break;
        const uint64_t number = store.next_number();
        Leased leased{static_cast<uint32_t>(store.run().context.random), std::move(*message)};
        put_leased(store, key_of(Kind::Leased, number), leased, lease_ms);
        load_content(store, leased.message);
        // In a reply, a control character of a header takes six bytes.
        bytes += leased.message.bytes_expected() + 5 * leased.message.content.properties.size();
        taken.push_back({receipt_of(number, leased.secret), std::move(leased.message)});
    }
    // Clients that wait may have been told that the queue is not empty, and find only expired ones.
    if (taken.empty() && queue.state.ready > 0)
        kv::ring(store.run(), notification_of_queue(queue.definition.name.view()));
    bury_expired(store, queue, std::move(expired));
    return taken;
}

std::optional<Message> end_lease(Store& store, const Queue& queue, std::string_view receipt) {
    auto found = find_leased(store, queue, receipt);
    if (!found) return std::nullopt;
    remove_leased(store, found->first, found->second.message);
    return std::move(found->second.message);
}

bool extend_lease(Store& store, const Queue& queue, std::string_view receipt, uint64_t lease_ms) {
    auto found = find_leased(store, queue, receipt);
    if (!found) return false;
    store.clear_timer(found->second.message.timer_ms, found->first);
    put_leased(store, found->first, found->second, lease_ms);
    return true;
}

void on_lease_timer(Store& store, std::string_view key) {
    auto leased = store.get_as<Leased>(key);
    CHECK(leased.has_value(), "a timer goes with its lease");
    const int64_t due_ms = leased->message.timer_ms;
    const int64_t left_ms = due_ms + store.head.stood_ms - leased->stood_ms - store.now();
    if (left_ms > 0) {
        store.clear_timer(due_ms, key);
        return put_leased(store, std::string(key), *leased, static_cast<uint64_t>(left_ms));
    }
    remove_leased(store, key, leased->message);
    give_back(store, std::move(leased->message), Return::Failed);
}

}  // namespace asterias::queue
