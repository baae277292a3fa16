#include "facet/all/key_states.h"

#include <algorithm>

#include "base/check.h"
#include "wire/xxh3/xxh3.h"

namespace asterias::kv {
namespace {

uint32_t hash_of_key(const Bytes& key) { return static_cast<uint32_t>(xxh3::hash64(key.view())); }

}  // namespace

void KeyState::hold(const Bytes& encoded) {
    record = nullptr;
    if (encoded.empty()) {
        own.value = {};
        return;
    }
    auto decoded = decode_record(encoded);
    CHECK(decoded.has_value(), "the record of a key can be decoded");
    own = std::move(*decoded);
    record = &own;
}

KeyStates::Slot& KeyStates::slot_of(const Bytes& key, uint32_t hash) {
    for (size_t at = hash;; ++at) {
        Slot& slot = slots_[at & (slots_.size() - 1)];
        if (!slot.number || (slot.hash == hash && states_[slot.number - 1].key == key)) return slot;
    }
}

void KeyStates::grow() {
    std::vector<Slot> larger(std::max<size_t>(16, 2 * slots_.size()));
    const size_t mask = larger.size() - 1;
    for (const Slot& slot : slots_) {
        if (!slot.number) continue;
        size_t at = slot.hash & mask;
        while (larger[at].number)
            at = (at + 1) & mask;
        larger[at] = slot;
    }
    slots_ = std::move(larger);
}

std::pair<KeyState*, bool> KeyStates::find_or_add(const Bytes& key) {
    if (2 * states_.size() >= slots_.size()) grow();
    const uint32_t hash = hash_of_key(key);
    Slot& slot = slot_of(key, hash);
    if (slot.number) return {&states_[slot.number - 1], false};
    states_.push_back({key});
    slot = {hash, static_cast<uint32_t>(states_.size())};
    return {&states_.back(), true};
}

KeyState* KeyStates::find(const Bytes& key) {
    const uint32_t number = slots_.empty() ? 0 : slot_of(key, hash_of_key(key)).number;
    return number ? &states_[number - 1] : nullptr;
}

const KeyStates::Ordered& KeyStates::ordered() {
    for (size_t i = ordered_.size(); i < states_.size(); ++i)
        ordered_.emplace(states_[i].key.view(), &states_[i]);
    return ordered_;
}

}  // namespace asterias::kv
