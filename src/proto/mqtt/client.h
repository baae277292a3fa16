// proto/mqtt/client.h: the packets that only a client writes or reads, for bridges. PUBLISH and its
// acknowledgements are the same in both directions, so packet.h and replies.h serve them.
// Threading: pure functions. Reference: MQTT 5, section 3.
#pragma once

#include "proto/mqtt/packet.h"

namespace asterias::mqtt {

inline constexpr std::string_view kPingPacket{"\xC0\x00", 2}, kDisconnectPacket{"\xE0\x00", 2};

// Of `terms`, it uses the version and `is_bridge`. Requires: each text has at most 65535 bytes.
std::string connect_packet(const Connect& connect, const Terms& terms);
std::string subscribe_packet(const Subscribe& subscribe, const Terms& terms);

// A CONNACK, SUBACK or DISCONNECT of a server. The codes of version 3 become those of version 5.
struct Verdict {
    std::vector<Reason> reasons{};  // one for each filter of a SUBACK, and otherwise one
    std::string why{};
    bool has_session = false, takes_retain = true;
    uint8_t qos_max = 2;
    uint16_t receive_max = UINT16_MAX;
    uint32_t packet_bytes_max = UINT32_MAX;
    std::optional<uint16_t> keep_alive_s{};
};
Checked<Verdict> read_verdict(const Frame& frame, const Terms& terms);
// Returns a text such as "not authorized (0x87)".
std::string describe(Reason reason);

// The parts of a PUBLISH that a client needs to skip and acknowledge it without reading it.
struct Outline {
    size_t bytes = 0;
    uint8_t qos = 0;
    uint16_t id = 0;
};
// `input` begins with the packet. Returns nothing until the packet id has arrived.
std::optional<Outline> outline_of_publish(const Bytes& input);

}  // namespace asterias::mqtt
