// proto/mqtt/packet.h: reads the packets that a client sends (MQTT 5, sections 2 and 3).
// 1. A packet's length is validated before the reader waits for its body.
// 2. All Bytes are slices of the input. All texts are valid UTF-8.
// Threading: pure functions.
#pragma once

#include <expected>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "proto/mqtt/limits.def"
#include "wire/members.h"

namespace asterias::mqtt {

inline constexpr uint32_t kNeverExpires = UINT32_MAX;

enum class Version : uint8_t { V31 = 3, V311 = 4, V5 = 5 };

enum class Type : uint8_t {
    Connect = 1,
    ConnAck,
    Publish,
    PubAck,
    PubRec,
    PubRel,
    PubComp,
    Subscribe,
    SubAck,
    Unsubscribe,
    UnsubAck,
    PingReq,
    PingResp,
    Disconnect,
};

// In a SUBACK, 0 to 2 are the QoS that was granted.
enum class Reason : uint8_t {
    Success = 0,
    NoSubscribers = 0x10,
    NoSubscription = 0x11,
    Unspecified = 0x80,
    Malformed = 0x81,
    ProtocolError = 0x82,
    BadVersion = 0x84,
    BadClientId = 0x85,
    NotAuthorized = 0x87,
    Unavailable = 0x88,
    Busy = 0x89,
    ShuttingDown = 0x8B,
    BadMethod = 0x8C,
    KeepAliveTimeout = 0x8D,
    TakenOver = 0x8E,
    BadFilter = 0x8F,
    BadTopic = 0x90,
    UnknownPacketId = 0x92,
    ReceiveMaxExceeded = 0x93,
    BadAlias = 0x94,
    TooLarge = 0x95,
    QuotaExceeded = 0x97,
};
constexpr bool is_failure(Reason reason) { return reason >= Reason::Unspecified; }

enum class Property : uint8_t {
    PayloadFormat = 1,
    MessageExpiry = 2,
    ContentType = 3,
    ResponseTopic = 8,
    Correlation = 9,
    SubscriptionId = 11,
    SessionExpiry = 17,
    AssignedId = 18,
    ServerKeepAlive = 19,
    AuthMethod = 21,
    AuthData = 22,
    WantsProblems = 23,
    WillDelay = 24,
    WantsResponseInfo = 25,
    ReasonText = 31,
    ReceiveMax = 33,
    AliasMax = 34,
    Alias = 35,
    User = 38,
    PacketBytesMax = 39,
};

struct Fault {
    Reason reason = Reason::Success;
    std::string_view why{};
};
template <typename T = void>
using Checked = std::expected<T, Fault>;
// `why` must be a string literal.
inline std::unexpected<Fault> fault(Reason reason, std::string_view why) {
    return std::unexpected(Fault{reason, why});
}

struct Message {
    Bytes topic{}, payload{};
    Bytes properties{};  // the encoded properties that are forwarded to subscribers unchanged
    uint8_t qos = 0;
    bool retain = false;
    std::optional<uint32_t> expiry_s{};

    size_t bytes() const { return topic.size() + payload.size() + properties.size(); }
    WIRE_FIELDS(topic, payload, properties, qos, retain, expiry_s)
};

// Returns the names and values of the user properties, as slices of the message.
std::vector<std::pair<Bytes, Bytes>> user_properties(const Message& message);

enum class Retained : uint8_t { Always, IfNew, Never };

// The options of a subscription.
struct Options {
    uint8_t qos = 0;
    bool no_local = false, keeps_retain = false;
    Retained retained = Retained::Always;
    uint32_t id = 0;

    WIRE_FIELDS(qos, no_local, keeps_retain, retained, id)
};

// The encoded user property with which a bridge of Asterias marks its CONNECT in MQTT 5.
inline constexpr std::string_view kBridgeProperty{
    "\x26\0\x08"
    "asterias"
    "\0\x06"
    "bridge",
    19};

// The protocol version and the receive limits of a client.
struct Terms {
    Version version = Version::V311;
    bool wants_problems = true;
    uint16_t receive_max = UINT16_MAX;
    uint32_t packet_bytes_max = UINT32_MAX;
    uint16_t aliases_max = 0;
    uint16_t imposed_keep_alive_s = 0;  // 0 if the client's own time holds
    // Mosquitto's bridges set the top bit of the version. Before MQTT 5, the bit stands for the
    // subscription options No Local and Retain As Published. See also kBridgeProperty.
    bool is_bridge = false;

    bool is_v5() const { return version == Version::V5; }
};

struct Frame {
    size_t bytes = 0;  // the packet size including the header, or 0 if the header is incomplete
    bool is_whole = false;
    Type type{};
    uint8_t flags = 0;
    Bytes body{};
};
// Reads the packet that begins at `at`. The first packet of a connection must be a CONNECT.
Checked<Frame> read_frame(const Bytes& input, size_t at, bool is_first);

struct Connect {
    std::string client{};
    bool is_clean = false;
    uint16_t keep_alive_s = 0;
    uint32_t expiry_s = 0, will_delay_s = 0;
    std::optional<Message> will{};
    std::optional<std::string> user{}, password{};
};
// Fills in `terms` even if parsing fails later, so that the refusal is in the client's format.
Checked<Connect> read_connect(const Frame& frame, Terms& terms);
// Shortens a keep-alive time above `max_s`, which only MQTT 5 allows. 0 means no limit.
Checked<> limit_keep_alive(Connect& connect, Terms& terms, uint16_t max_s);

struct Publish {
    Message message;  // the topic may be empty if `alias` is set
    uint16_t id = 0, alias = 0;
    bool is_duplicate = false;
};
Checked<Publish> read_publish(const Frame& frame, const Terms& terms);

// A SUBSCRIBE or UNSUBSCRIBE packet. Its filters have not been validated.
struct Subscribe {
    uint16_t id = 0;
    std::vector<std::pair<std::string, Options>> filters{};
};
Checked<Subscribe> read_subscribe(const Frame& frame, const Terms& terms);

// A PUBACK, PUBREC, PUBREL or PUBCOMP, which has an id, or a DISCONNECT, which may have an expiry.
struct Ack {
    uint16_t id = 0;
    Reason reason = Reason::Success;
    std::optional<uint32_t> expiry_s{};
};
Checked<Ack> read_ack(const Frame& frame, const Terms& terms);

}  // namespace asterias::mqtt
