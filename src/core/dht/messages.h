// core/dht/messages.h: the datagrams of the DHT (docs/internals/formats/sharing.md).
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/bytes.h"
#include "base/ids.h"
#include "core/dht/limits.def"
#include "wire/members.h"

namespace asterias::dht {

inline constexpr size_t kCopies = 20;        // Kademlia's k, which is also the size of a bucket
inline constexpr size_t kProvidersMax = 64;  // providers that a member stores per file
inline constexpr uint64_t kLifeDaysMax = 3650;
inline constexpr uint64_t kLifeMsMax = kLifeDaysMax * 86'400'000;
inline constexpr uint64_t kVersionMax = uint64_t{1} << 62;
inline constexpr size_t kMessageBytesMax = 1280;

// Orders the values of one key. The random `draw` breaks ties between equal counts.
struct Version {
    uint64_t count = 0;  // or 0 for no value
    uint64_t draw = 0;
    auto operator<=>(const Version&) const = default;
    WIRE_FIELDS(count, draw)
};

// Times are remaining durations, so clocks need not agree. An expired value is kept as long as an
// older value may live, because the older value would otherwise reappear.
struct Value {
    Version version{};
    uint64_t life_ms = 0, kept_ms = 0;
    std::string bytes{};
    WIRE_FIELDS(version, life_ms, kept_ms, bytes)
};

// Selects what a reply carries besides contacts. Repair is like Value, but for re-replication.
enum class Wanted : uint8_t { Contacts, Version, Value, Repair, Providers };

struct Find {
    static constexpr std::string_view kName = "find";
    uint64_t request = 0, position = 0;
    Wanted wanted = Wanted::Contacts;
    std::string key{};
    Version known{};  // the reply has the value's bytes only if its version is newer
    WIRE_FIELDS(request, position, wanted, key, known)
};
struct Found {
    static constexpr std::string_view kName = "contacts";
    uint64_t request = 0;
    std::vector<NodeId> contacts{}, providers{};
    Value value{};
    WIRE_FIELDS(request, contacts, providers, value)
};
struct Store {
    static constexpr std::string_view kName = "store";
    uint64_t request = 0;
    std::string key;
    Value value;
    WIRE_FIELDS(request, key, value)
};

// How much of a file a provider has.
enum class Holding : uint8_t { Nothing, Part, Whole };

struct Provide {
    static constexpr std::string_view kName = "provide";
    uint64_t request = 0, position = 0;
    Holding holding = Holding::Nothing;
    WIRE_FIELDS(request, position, holding)
};
struct Stored {
    static constexpr std::string_view kName = "stored";
    uint64_t request = 0;
    bool had_room = false;
    WIRE_FIELDS(request, had_room)
};

// The variant's index is the first byte of a datagram, so add new kinds at the end.
using Message = std::variant<Find, Found, Store, Provide, Stored>;

Bytes encode(const Message& message);
// Returns nullopt if the bytes are malformed or exceed a limit.
std::optional<Message> decode(const Bytes& bytes);

}  // namespace asterias::dht
