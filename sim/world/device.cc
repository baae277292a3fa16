#include "sim/world/device.h"

#include <sstream>

#include "base/big_endian.h"

namespace asterias::sim {
namespace {

constexpr size_t kUnansweredMost = 8;

std::string two_bytes(size_t number) { return big_endian(number, 2); }
std::string mqtt_text(const std::string& text) { return two_bytes(text.size()) + text; }
// Requires: the body has less than 128 bytes.
std::string mqtt_packet(mqtt::Type type, int flags, const std::string& body) {
    return two_bytes(static_cast<size_t>(std::to_underlying(type) << 4 | flags) << 8 |
                     body.size()) +
           body;
}

}  // namespace

Device::Device(port::Shard& shard, std::vector<port::Address> doors, Fleet& fleet, Prng prng)
    : Roamer(shard, std::move(doors), fleet.seen.strange, prng),
      fleet_(fleet),
      index_(fleet.published.size()) {
    fleet.published.push_back(0);
}

void Device::require(bool holds, const std::string& what) {
    if (!holds && fleet_.breach.empty())
        fleet_.breach = "device " + std::to_string(index_) + " " + what;
}

std::string Device::missing() const {
    const std::string name = "device " + std::to_string(index_);
    if (!is_subscribed_ || !unanswered_.empty()) return name + " awaits an acknowledgement";
    for (size_t sender = 0; sender < fleet_.published.size(); ++sender)
        if ((last_from_.contains(sender) ? last_from_.at(sender) : 0) < fleet_.published[sender])
            return name + " lacks a message of device " + std::to_string(sender);
    return "";
}

void Device::begin() {
    is_open_ = false;
    newest_.clear();
    const std::string name = std::to_string(index_);
    say(mqtt_packet(mqtt::Type::Connect, 0,
                    mqtt_text("MQTT") + two_bytes(0x0404) + two_bytes(10) + mqtt_text("d" + name) +
                        mqtt_text(name) + mqtt_text("will " + std::to_string(connections_))));
}

void Device::on_accepted(bool has_session) {
    require(has_session || !is_subscribed_, "has lost its session");
    is_open_ = true;
    if (!is_subscribed_)
        say(mqtt_packet(mqtt::Type::Subscribe, 2, two_bytes(1) + mqtt_text("+") + '\2'));
    for (const auto& [number, packet] : unanswered_)
        say(packet);
}

void Device::step() {
    if (!is_open_) return;
    if (prng_.chance(0.05)) say(mqtt_packet(mqtt::Type::PingReq, 0, ""));
    if (fleet_.seen.stopping || fleet_.subscribed < fleet_.published.size()) return;
    if (prng_.chance(0.02)) return hang_up();
    uint16_t& number = fleet_.published[index_];
    while (prng_.chance(0.3))
        say(mqtt_packet(mqtt::Type::Publish, prng_.chance(0.1),
                        mqtt_text(std::to_string(index_)) + "plain " +
                            std::to_string(connections_) + " " + std::to_string(++plain_sent_) +
                            " " + std::to_string(number)));
    if (unanswered_.size() == kUnansweredMost || number == UINT16_MAX || !prng_.chance(0.3)) return;
    std::string& packet = unanswered_[++number];
    packet =
        mqtt_packet(mqtt::Type::Publish, prng_.chance(0.5) ? 2 : 4,
                    mqtt_text(std::to_string(index_)) + two_bytes(number) + std::to_string(number));
    say(packet);
    packet[0] |= 8;  // DUP
}

size_t Device::read(const Bytes& available) {
    for (size_t at = 0;;) {
        const mqtt::Frame frame = mqtt::read_frame(available, at, false).value();
        if (!frame.is_whole) return at;
        at += frame.bytes;
        if (frame.type == mqtt::Type::ConnAck)
            frame.body[1] == 0 ? on_accepted(frame.body[0]) : hang_up();
        else if (frame.type == mqtt::Type::SubAck)
            fleet_.subscribed += !std::exchange(is_subscribed_, true);
        else if (frame.type == mqtt::Type::Publish)
            on_message(mqtt::read_publish(frame, {}).value());
        else if (frame.type != mqtt::Type::PingResp)
            on_ack(frame.type, mqtt::read_ack(frame, {}).value().id);
    }
}

void Device::on_message(const mqtt::Publish& publish) {
    const mqtt::Message& message = publish.message;
    const size_t sender = std::stoul(message.topic.str());
    if (message.qos == 0) return on_plain(sender, message.payload.str());
    const bool is_once = message.qos == 2;
    say(mqtt_packet(is_once ? mqtt::Type::PubRec : mqtt::Type::PubAck, 0, two_bytes(publish.id)));
    if (is_once && !unreleased_.insert(publish.id).second) return void(++fleet_.repeated);
    const uint64_t number = std::stoul(message.payload.str());
    uint64_t& last = last_from_[sender];
    const std::string what =
        "receives message " + message.payload.str() + " of device " + message.topic.str();
    require(number <= last + 1, what + " behind " + std::to_string(last));
    require(number > last || !is_once, what + " twice, at QoS 2");
    ++(number > last ? fleet_.received : fleet_.repeated);
    last = std::max(last, number);
    newest_[sender].numbered = std::max(newest_[sender].numbered, number);
}

void Device::on_plain(size_t sender, const std::string& payload) {
    std::istringstream words(payload);
    std::string kind;
    uint64_t connection = 0, plain = 0, numbered = 0;
    words >> kind >> connection >> plain >> numbered;
    Newest& newest = newest_[sender];
    if (kind == "will") {
        ++fleet_.wills;
        newest.wills.insert(connection);
        return;
    }
    ++fleet_.plain;
    const std::string what = "receives '" + payload + "' of device " + std::to_string(sender);
    require(numbered <= last_from_[sender], what + " before an earlier numbered message");
    require(numbered >= newest.numbered, what + " behind a later numbered message");
    require(plain > newest.plain, what + " behind a later plain message");
    require(!newest.wills.contains(connection), what + " behind its will");
    newest.plain = plain;
}

void Device::on_ack(mqtt::Type type, uint16_t id) {
    if (type == mqtt::Type::PubRel) {
        unreleased_.erase(id);
        return say(mqtt_packet(mqtt::Type::PubComp, 0, two_bytes(id)));
    }
    require(unanswered_.erase(id), "receives an acknowledgement that it does not await");
    if (type == mqtt::Type::PubRec)
        say(unanswered_[id] = mqtt_packet(mqtt::Type::PubRel, 2, two_bytes(id)));
}

}  // namespace asterias::sim
