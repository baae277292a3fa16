// facet/all/key_states.h: the keys that a batch or a script has met, each with its present record.
// A script may meet millions, so they are found by a hash. They are put in order only on demand.
// Threading: the thread of the evaluation.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <vector>

#include "core/store/record.h"

namespace asterias::kv {

struct KeyState {
    Bytes key;                       // engine key
    const Record* record = nullptr;  // null if the key is absent
    Record own{};                    // what `record` points to, unless the leader has looked it up
    std::optional<Bytes> written{};  // encoded; empty if the key was deleted

    // Requires: `encoded` is empty, or a record.
    void hold(const Bytes& encoded);
};

// A state keeps its address, and none is removed.
class KeyStates {
public:
    using Ordered = std::map<std::string_view, KeyState*>;

    // Returns the state, and true if it was added as that of an absent key.
    std::pair<KeyState*, bool> find_or_add(const Bytes& key);
    KeyState* find(const Bytes& key);
    // In the order in which they were added.
    std::deque<KeyState>& all() { return states_; }
    const Ordered& ordered();

private:
    struct Slot {
        uint32_t hash = 0;
        uint32_t number = 0;  // of the state, from 1; 0 in a free slot
    };
    // The slot of the key, or the free one that it would take. Requires: there are slots.
    Slot& slot_of(const Bytes& key, uint32_t hash);
    void grow();

    std::deque<KeyState> states_;
    std::vector<Slot> slots_;  // a power of two, and at most half of them are taken
    Ordered ordered_;          // the first states
};

}  // namespace asterias::kv
