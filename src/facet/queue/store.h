// facet/queue/store.h: the collection of the keyspace @queues during one command.
// 1. The records that many steps change are decoded once, and written once by finish().
// 2. The store has a clock of its own. It follows the leader's wall clock forwards, and never goes
//    back, so messages with the same delay keep their order.
// 3. A command has a budget for the work that it causes beyond its own steps. The rest is stored as
//    background tasks, which the leader's timer runs (tasks.h).
#pragma once

#include <map>
#include <memory>
#include <set>

#include "base/check.h"
#include "core/collection/facet_store.h"
#include "facet/queue/exchanges/exchange_types.h"
#include "facet/queue/limits.def"
#include "facet/queue/names.h"
#include "facet/queue/records.h"

namespace asterias::queue {

inline constexpr std::string_view kTimerLease = "due";
// Most timers are cleared long before they are due, and a search has to skip the deleted records.
// So the leader searches only this far ahead, and then searches again.
inline constexpr int64_t kLookAheadMs = 1000;

template <typename T>
T decoded(const Bytes& bytes) {
    auto value = decode<T>(bytes);
    CHECK(value.has_value(), "a record of the queues can be decoded");
    return std::move(*value);
}

// A handle to a queue. It is valid until the queue is deleted.
struct Queue {
    uint64_t id;
    const Definition& definition;
    State& state;

    // These three take the policies of the queue into account.
    const Settings& settings() const {
        return definition.governed ? definition.governed->settings : definition.settings;
    }
    bool keeps_dead_letters() const {
        return definition.governed ? definition.governed->keeps_dead_letters
                                   : queue::keeps_dead_letters(definition.arguments);
    }
    std::optional<uint64_t> ack_timeout_ms() const {
        return definition.governed ? definition.governed->ack_timeout_ms
                                   : ack_timeout_ms_of(definition.arguments).value_or(std::nullopt);
    }
    // True if another group has the messages and the consumers. The state is then empty.
    bool is_remote() const { return definition.home != 0; }
    std::string shelf(uint16_t rank, uint64_t position) const {
        return key_of(Kind::MessageStore, id, state.generation, rank, position);
    }
};

class PolicyMatcher;

class Store : public kv::FacetStore {
public:
    explicit Store(kv::Run& run);
    // Writes the changes. Call it last, and only if the command has succeeded.
    void finish();

    int64_t now() const { return head.now_ms; }
    uint64_t next_number() { return ++head.last_number; }
    // Moves the counter beyond the numbers that this group may have used before it lost data. Its
    // peers still know those as the ids of queues, and as parcels that they have applied.
    void skip_numbers();
    // Records which group this is, and moves the counter into the range of that group.
    void become(uint64_t group);
    Checked<> check_room_for_definition(const std::string& host);

    // Finds a Definition, State, Exchange, Session or Consumer. Returns null if there is none.
    template <typename T>
    T* find(const std::string& key) {
        return cache<T>().find(*this, key);
    }
    template <typename T>
    T& add(const std::string& key, T value) {
        auto& cached = cache<T>().entries[key];
        cached.stored = encode(value);
        put(key, cached.stored);
        return cached.value.emplace(std::move(value));
    }
    template <typename T>
    void erase(const std::string& key) {
        cache<T>().entries[key] = {};
        remove(key);
    }
    std::optional<Queue> queue(uint64_t id);
    std::optional<Queue> queue(const Bytes& name);
    Session* session(std::string_view id) { return find<Session>(key_of(Kind::Session, id)); }

    // Sets a timer that fires at `at_ms` for the record with this key.
    void set_timer(int64_t at_ms, std::string_view key);
    void clear_timer(int64_t at_ms, std::string_view key);

    bool has_budget() const { return budget > 0 && written_bytes() < kBudgetBytes; }
    void spend(size_t messages = 1) { budget -= std::min(budget, messages); }
    void want(BackgroundTask background_task, std::string_view subject) {
        wanted.emplace(background_task, subject);
    }
    void want(BackgroundTask background_task, uint64_t subject) {
        want(background_task, key_of(Kind::BackgroundTask, subject).substr(1));
    }
    // Notifies the session of a new delivery, unless the session has sent the current command.
    void announce(std::string_view session, const Claim& claim);

    Head head;
    size_t budget;  // how many more messages, consumers or bindings the command may process
    std::set<std::pair<BackgroundTask, std::string>> wanted;
    std::set<Bytes> senders;  // the sessions that have sent this command
    size_t groups = 0;        // how many groups may become the home of a queue that is created now
    bool has_posted = false;  // the command has stored a parcel
    // These two keep what the command has read. A change of a policy or a binding resets them.
    std::shared_ptr<PolicyMatcher> policies;
    std::map<uint64_t, std::vector<Share>> shares;  // by consistent-hash exchange

private:
    static constexpr size_t kBudgetBytes = 20 * 1024 * 1024;  // exceeds a message of 16 MiB

    template <typename T>
    using Cache = kv::RecordCache<T>;
    template <typename T>
    Cache<T>& cache() {
        return std::get<Cache<T>>(caches_);
    }
    struct Opened {
        const std::optional<Definition>& definition;
        std::optional<State>& state;
        bool had_ready;  // the queue had ready messages when the command began
    };
    struct SessionNotification {
        Report report;
        size_t bytes = 0;
    };

    void send_notifications();
    void arm_timer();
    bool has_reserve(const std::string& host);

    Bytes head_before_;
    std::tuple<Cache<Definition>, Cache<State>, Cache<Exchange>, Cache<Session>, Cache<Consumer>>
        caches_;
    std::map<uint64_t, Opened> queues_;
    std::map<std::string, SessionNotification, std::less<>> news_;
};

}  // namespace asterias::queue
