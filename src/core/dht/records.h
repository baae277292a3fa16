// core/dht/records.h: the values and the lists of providers that one member stores, in memory.
// A full member refuses new keys, and never evicts a value. Threading: none; one owner.
#pragma once

#include <chrono>
#include <map>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/time.h"
#include "core/dht/limits.def"
#include "core/dht/messages.h"

namespace asterias::dht {

inline constexpr Duration kProviderLife = std::chrono::hours(3);

class Records {
public:
    struct Held {
        Version version;
        std::string bytes;
        Instant expires, dropped, repair_due;
    };

    // Stores the value unless a newer one is stored. Returns false if there is no room.
    bool store(const std::string& key, const Value& value, Instant now);
    Value value_of(const std::string& key, Instant now) const;
    Held* find(const std::string& key);
    std::map<std::string, Held>& values() { return values_; }
    size_t value_count() const { return values_.size(); }

    // Returns false if there is no room for the provider.
    bool set_provider(uint64_t position, NodeId member, Holding holding, Instant now);
    std::vector<NodeId> providers_of(uint64_t position) const;

    void expire(Instant now);

private:
    struct Provider {
        NodeId member;
        Holding holding;
        Instant expires;
    };

    std::map<std::string, Held> values_;
    std::map<uint64_t, std::vector<Provider>> providers_;  // the oldest first
};

}  // namespace asterias::dht
