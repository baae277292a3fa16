// proto/mqtt/replies.h: writes the packets that a server sends. The text of a fault is left out if
// the client's version has none, or if the packet would be too large for the client.
// Threading: pure functions.
#pragma once

#include "base/chain.h"
#include "proto/mqtt/packet.h"

namespace asterias::mqtt {

// How one subscriber receives a message.
struct Manner {
    uint8_t qos = 0;
    bool retain = false;
    std::vector<uint32_t> subscription_ids{};

    // One more of its subscriptions matches.
    void add(const Options& options, const Message& message);
    auto fields(this auto& self) { return std::tie(self.qos, self.retain, self.subscription_ids); }
};

// The chain and the terms outlive it.
class Replies {
public:
    Replies(Chain& out, const Terms& terms) : out_(out), terms_(terms) {}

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
    // Packets that were written earlier.
    void forward(const Chain& packets) { out_.append(packets.flatten()); }
    // Returns false, and writes nothing, if the packet is too large for the client.
    bool publish(const Message& message, const Manner& manner, uint16_t id = 0,
                 bool is_duplicate = false);

private:
    void write(Type type, std::string_view body);
    std::string explanation(std::string_view why, size_t other_bytes = 0) const;

    Chain& out_;
    const Terms& terms_;
};

}  // namespace asterias::mqtt
