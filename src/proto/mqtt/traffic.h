// proto/mqtt/traffic.h: counts what a server receives and sends. Threading: a value.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <utility>

namespace asterias::mqtt {

// The store keeps the counts in this order, so a new one goes at the end.
enum class Count : uint8_t {
    PacketsIn,
    PacketsOut,
    BytesIn,
    BytesOut,
    MessagesIn,
    MessagesOut,
    MessagesDropped,
    PayloadBytesIn,
    PayloadBytesOut,
    Connections,
    Sockets,
    End,
};
inline constexpr size_t kCounts = std::to_underlying(Count::End);

struct Traffic {
    std::array<uint64_t, kCounts> counts{};

    void add(Count count, uint64_t amount = 1) { counts[std::to_underlying(count)] += amount; }
    void add_received(size_t packet_bytes) {
        add(Count::PacketsIn);
        add(Count::BytesIn, packet_bytes);
    }
    void add_sent(size_t packet_bytes) {
        add(Count::PacketsOut);
        add(Count::BytesOut, packet_bytes);
    }
};

}  // namespace asterias::mqtt
