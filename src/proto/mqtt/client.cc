#include "proto/mqtt/client.h"

#include <array>

#include "base/ascii.h"
#include "base/result.h"
#include "wire/big_endian_reader.h"
#include "wire/text.h"

namespace asterias::mqtt {
namespace {

// The properties that only a server sends.
enum class Offer : uint8_t {
    KeepAlive = 19,
    ResponseInfo = 26,
    OtherServer = 28,
    QosMax = 36,
    Retain = 37,
    Wildcards = 40,
    SubscriptionIds = 41,
    Sharing = 42,
};

constexpr int kBridgeBit = 0x80;
constexpr auto kWrongPassword = static_cast<Reason>(0x86);

std::string counted(std::string_view bytes) { return big_endian(bytes.size(), 2).append(bytes); }

// Puts the length before the bytes, as a variable byte integer.
std::string measured(std::string_view bytes) { return wire::varint_of(bytes.size()).append(bytes); }

std::string numbered(Property property, uint32_t value, size_t bytes) {
    return big_endian(std::to_underlying(property), 1) + big_endian(value, bytes);
}

bool read_offers(wire::BigEndianReader in, Verdict& verdict) {
    while (!in.at_end()) {
        const uint8_t id = in.u8();
        const auto is = [id](auto... all) { return ((id == std::to_underlying(all)) || ...); };
        if (is(Property::ReceiveMax))
            verdict.receive_max = in.u16();
        else if (is(Property::PacketBytesMax))
            verdict.packet_bytes_max = in.u32();
        else if (is(Property::ReasonText))
            verdict.why = in.raw(in.u16()).str();
        else if (is(Offer::KeepAlive))
            verdict.keep_alive_s = in.u16();
        else if (is(Offer::QosMax))
            verdict.qos_max = in.u8();
        else if (is(Offer::Retain))
            verdict.takes_retain = in.u8() != 0;
        else if (is(Offer::Wildcards, Offer::SubscriptionIds, Offer::Sharing))
            in.u8();
        else if (is(Property::AliasMax))
            in.u16();
        else if (is(Property::SessionExpiry))
            in.u32();
        else if (in.require(is(Property::AssignedId, Property::User, Offer::ResponseInfo,
                               Offer::OtherServer)))
            in.raw(in.u16());
        if (is(Property::User)) in.raw(in.u16());
    }
    return in.ok() && verdict.receive_max > 0;
}

}  // namespace

std::string connect_packet(const Connect& connect, const Terms& terms) {
    const bool marks_bridge = terms.is_bridge && !terms.is_v5();
    const std::optional<Message>& will = connect.will;
    const int flags = int{connect.user.has_value()} << 7 | int{connect.password.has_value()} << 6 |
                      (will ? int{will->retain} << 5 | will->qos << 3 | 4 : 0) |
                      int{connect.is_clean} << 1;
    std::string body = counted(terms.version == Version::V31 ? "MQIsdp" : "MQTT");
    body += big_endian(std::to_underlying(terms.version) | (marks_bridge ? kBridgeBit : 0), 1);
    body += big_endian(flags, 1) + big_endian(connect.keep_alive_s, 2);
    // Without a Receive Maximum, Mosquitto sends 20 messages at a time, and drops what exceeds its
    // queue. It then loses retained messages if there are over a thousand.
    if (terms.is_v5())
        body += measured(numbered(Property::SessionExpiry, connect.expiry_s, 4) +
                         numbered(Property::ReceiveMax, UINT16_MAX, 2) +
                         std::string(terms.is_bridge ? kBridgeProperty : ""));
    body += counted(connect.client);
    if (will && terms.is_v5()) body += measured("");
    if (will) body += counted(will->topic.view()) + counted(will->payload.view());
    if (connect.user) body += counted(*connect.user);
    if (connect.password) body += counted(*connect.password);
    return "\x10" + measured(body);
}

std::string subscribe_packet(const Subscribe& subscribe, const Terms& terms) {
    std::string body = big_endian(subscribe.id, 2) + (terms.is_v5() ? measured("") : "");
    for (const auto& [filter, options] : subscribe.filters) {
        const int more = int{options.no_local} << 2 | int{options.keeps_retain} << 3 |
                         std::to_underlying(options.retained) << 4;
        body += counted(filter) + big_endian(options.qos | (terms.is_v5() ? more : 0), 1);
    }
    return "\x82" + measured(body);
}

Checked<Verdict> read_verdict(const Frame& frame, const Terms& terms) {
    using enum Reason;
    constexpr std::array kOldCodes{Success,     BadVersion,     BadClientId,
                                   Unavailable, kWrongPassword, NotAuthorized};
    wire::BigEndianReader in(frame.body);
    Verdict verdict;
    if (frame.type == Type::SubAck) {
        in.u16();
    } else if (frame.type == Type::ConnAck) {
        verdict.has_session = in.u8() & 1;
        // A broker without version 5 refuses it with a code of version 3.
        const uint8_t code = in.u8();
        verdict.reasons = {code < kOldCodes.size() ? kOldCodes[code] : Reason{code}};
    } else {
        verdict.reasons = {in.at_end() ? Success : Reason{in.u8()}};
    }
    if (terms.is_v5() && !in.at_end())
        in.require(read_offers(wire::BigEndianReader(in.raw(in.varint(4))), verdict));
    while (frame.type == Type::SubAck && !in.at_end())
        verdict.reasons.push_back(Reason{in.u8()});
    if (!in.ok() || verdict.reasons.empty())
        return fault(Malformed, "a CONNACK, SUBACK or DISCONNECT has a wrong length or property");
    return verdict;
}

std::string describe(Reason reason) {
    using enum Reason;
    const std::string_view words = reason == kWrongPassword  ? "wrong user or password"
                                   : reason == NotAuthorized ? "not authorized"
                                   : reason == BadVersion    ? "unsupported version of MQTT"
                                   : reason == BadClientId   ? "invalid client ID"
                                   : reason == TakenOver     ? "another client has the same ID"
                                   : reason == QuotaExceeded ? "quota exceeded"
                                   : reason == TooLarge      ? "packet too large"
                                                             : "reason code";
    return std::string(words) + " (0x" + to_hex(big_endian(std::to_underlying(reason), 1)) + ")";
}

std::optional<Outline> outline_of_publish(const Bytes& input) {
    wire::BigEndianReader in(input);
    Outline outline{.qos = static_cast<uint8_t>(in.u8() >> 1 & 3)};
    outline.bytes = in.varint(4);
    outline.bytes += in.position();
    in.raw(in.u16());
    if (outline.qos > 0) outline.id = in.u16();
    return in.ok() ? std::optional(outline) : std::nullopt;
}

}  // namespace asterias::mqtt
