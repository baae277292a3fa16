// proto/mqtt/replies.h: writes the packets that a server sends. The text of a fault is left out if
// the client's version has none, or if the packet would be too large for the client.
// Threading: pure functions.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <utility>

#include "base/chain.h"
#include "proto/mqtt/packet.h"
#include "wire/members.h"

namespace asterias::mqtt {

// Counts what a server receives and sends. Threading: a value.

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

// How one subscriber receives a message.
struct Manner {
    uint8_t qos = 0;
    bool retain = false;
    std::vector<uint32_t> subscription_ids{};

    // One more of its subscriptions matches.
    void add(const Options& options, const Message& message);
    WIRE_FIELDS(qos, retain, subscription_ids)
};

// The aliases that a server has given on one connection. The first topics keep them.
using Aliases = std::map<std::string, uint16_t, std::less<>>;

// The chain, the terms and the traffic outlive it.
class Replies {
public:
    Replies(Chain& out, const Terms& terms, Traffic* traffic = nullptr)
        : out_(out), terms_(terms), traffic_(traffic) {}

    void accept(bool has_session, std::string_view assigned_id);
    // These two write nothing if the version has no packet for the fault. Neither does refuse() for
    // a fault that passes, because libmosquitto and MQTT.js never connect again after a refusal.
    void refuse(const Fault& fault);
    void disconnect(const Fault& fault);
    // PUBACK, PUBREC, PUBREL or PUBCOMP.
    void ack(Type type, uint16_t id, const Fault& fault = {});
    // SUBACK or UNSUBACK.
    void ack_filters(Type type, uint16_t id, std::span<const Reason> reasons, std::string_view why);
    void pong();
    // Returns false, and writes nothing, if the packet is too large for the client.
    bool publish(const Message& message, const Manner& manner, uint16_t id = 0,
                 bool is_duplicate = false, Aliases* aliases = nullptr);

private:
    void write(Type type, std::string_view body);
    bool write_publish(const Message& message, std::string_view topic, const Manner& manner,
                       uint16_t id, bool is_duplicate, uint16_t alias);
    std::string explanation(std::string_view why, size_t other_bytes = 0) const;

    Chain& out_;
    const Terms& terms_;
    Traffic* const traffic_;
};

}  // namespace asterias::mqtt
