// sim/explore/explorer.h: every state that a group can reach within the bounds of a Setup, breadth
// first, so that the first broken rule comes with a shortest way there.
//
// The network is the set of all messages ever sent: each may arrive at any time, in any order, any
// number of times, or never. A reply of a term that its addressee's disk is beyond is taken out:
// the core drops it without a word, whatever else happens.
//
// A state is small because its parts are numbered: replicas (by fingerprint), messages, histories.
// What an action makes of a replica is computed once, by the real core, and then looked up. So a
// state costs some tens of bytes and a step some tens of nanoseconds, while no line of the core is
// modelled. States that were seen are remembered by 128 bits; at 10^8 states the chance that two of
// them ever met in one is below 10^-22.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "sim/explore/history.h"
#include "sim/explore/replica.h"

namespace asterias::sim::explore {

// Hash tables that hold a hundred million of something: open addressing, only insertion. Nothing
// here is iterated, so their order decides nothing.

inline uint64_t mix(uint64_t x) {
    x += 0x9E3779B97F4A7C15ull;
    x = (x ^ (x >> 30)) * 0xBF58476D1CE4E5B9ull;
    x = (x ^ (x >> 27)) * 0x94D049BB133111EBull;
    return x ^ (x >> 31);
}

// A sum of these stands for a set of numbers: order does not matter, and one more is one addition.
struct Hash128 {
    uint64_t a = 0, b = 0;
    bool operator==(const Hash128&) const = default;
    void add(uint64_t kind, uint64_t value) {
        const uint64_t m = mix(value * 64 + kind);
        a += m;
        b += mix(m ^ 0xA5A5A5A55A5A5A5Aull);
    }
};

// Of fingerprints; {0, 0} is taken for none.
class HashSet {
public:
    size_t size() const { return size_; }
    // True: it was not there.
    bool insert(Hash128 h) {
        if ((size_ + 1) * 10 > slots_.size() * 7) grow();
        if (!put(h)) return false;
        ++size_;
        return true;
    }

private:
    bool put(Hash128 h) {
        for (size_t i = h.a & (slots_.size() - 1);; i = (i + 1) & (slots_.size() - 1)) {
            if (slots_[i] == Hash128{}) {
                slots_[i] = h;
                return true;
            }
            if (slots_[i] == h) return false;
        }
    }
    void grow() {
        std::vector<Hash128> old(slots_.empty() ? 1 << 16 : slots_.size() * 2);
        old.swap(slots_);
        for (const Hash128& h : old)
            if (!(h == Hash128{})) put(h);
    }
    std::vector<Hash128> slots_;
    size_t size_ = 0;
};

// From a number that is not all ones to a number.
class NumberMap {
public:
    static constexpr uint64_t kNone = ~uint64_t{0};
    // Pointer into the table, valid until the next insert(); nullptr: not there.
    const uint32_t* find(uint64_t key) const {
        if (slots_.empty()) return nullptr;
        for (size_t i = mix(key) & (slots_.size() - 1);; i = (i + 1) & (slots_.size() - 1)) {
            if (slots_[i].first == key) return &slots_[i].second;
            if (slots_[i].first == kNone) return nullptr;
        }
    }
    // key: not there yet.
    void insert(uint64_t key, uint32_t value) {
        if ((size_ + 1) * 10 > slots_.size() * 7) grow();
        put(key, value);
        ++size_;
    }

private:
    void put(uint64_t key, uint32_t value) {
        size_t i = mix(key) & (slots_.size() - 1);
        while (slots_[i].first != kNone)
            i = (i + 1) & (slots_.size() - 1);
        slots_[i] = {key, value};
    }
    void grow() {
        std::vector<std::pair<uint64_t, uint32_t>> old(slots_.empty() ? 1 << 12 : slots_.size() * 2,
                                                       {kNone, 0});
        old.swap(slots_);
        for (const auto& [key, value] : old)
            if (key != kNone) put(key, value);
    }
    std::vector<std::pair<uint64_t, uint32_t>> slots_;
    size_t size_ = 0;
};

// Equal bytes, equal number; numbers count from 0 in the order of first sight.
class Names {
public:
    // (number, new)
    std::pair<uint32_t, bool> of(std::string bytes) {
        const auto [at, is_new] =
            numbers_.try_emplace(std::move(bytes), static_cast<uint32_t>(numbers_.size()));
        return {at->second, is_new};
    }

private:
    std::unordered_map<std::string, uint32_t> numbers_;
};

struct Limits {
    uint64_t states = 60'000'000;  // some 50 bytes each, and the breadth of a level
    // Compare every so many-th replica that is found to be one already known with that one, action
    // by action; 0: none. The test of the fingerprint.
    uint64_t audit_every = 0;
};

struct Report {
    uint64_t states = 0, transitions = 0, replicas = 0, parcels = 0, histories = 0, audited = 0;
    uint64_t commits = 0;   // the longest committed log that was seen
    uint64_t installs = 0;  // replica states in the middle of one
    uint64_t changes = 0;   // committed memberships that were seen
    unsigned depth = 0;
    bool complete = false;            // all states within the bounds were seen
    std::string broken;               // the first broken rule; empty: none
    std::vector<std::string> script;  // the way there
};

class Explorer {
public:
    Explorer(const Setup& setup, const Limits& limits);
    ~Explorer();
    Report run();

private:
    struct Local;
    struct Step;
    struct State;
    struct Known;

    uint32_t number_of(Replica replica);
    uint32_t number_of(const Parcel& parcel);
    View view_of(const Replica& replica);
    const Step& step(uint32_t local, Action action);
    Step compute(const Local& local, Action action);
    std::string audit(const Replica& known, const Replica& found);

    State start();
    void expand(const State& state, std::vector<uint32_t>& next);
    void expand_replica(const State& state, size_t r, std::vector<uint32_t>& next);
    void take(const State& state, Action action, uint8_t Budgets::* budget,
              std::vector<uint32_t>& next);
    void send(State& state, const std::vector<uint32_t>& parcels) const;
    void drop_void(State& state) const;
    void drop_links(State& state, size_t replica) const;
    void move_parcels(State& state, Action action) const;
    uint32_t link_of(uint32_t parcel) const;
    Hash128 hash_of_sent(const State& state) const;
    bool is_void(const State& state, uint32_t parcel) const;
    std::string note(State& state, uint32_t before, Action action, const Step& step);
    MembershipOf membership_of() const;
    Hash128 hash_of(const State& state) const;
    void found(const std::string& broken, uint32_t node, Action last);
    std::vector<std::string> retell(const std::vector<Action>& actions);

    const Setup setup_;
    const Limits limits_;
    std::unique_ptr<Known> known_;
    Report report_;
};

}  // namespace asterias::sim::explore
