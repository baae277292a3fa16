// sim/world/device.h: a client of MQTT 3.1.1 with a lasting session (`world devices=N`). It roams
// over the nodes, sends numbered messages of QoS 1 and 2 to all devices, and checks:
// 1. Its session is present at every node, once it has subscribed.
// 2. The messages of each sender arrive in order and without a gap, and in the end all have come.
// 3. None of QoS 2 arrives twice.
// It also sends plain messages of QoS 0, and each connection has a will. These may be lost.
// 4. A plain message arrives behind all numbered messages that were sent before it.
// 5. On one connection, a plain message never arrives behind a later message of its sender, or
//    behind the will of the connection that has sent it.
#pragma once

#include <map>
#include <set>

#include "proto/mqtt/packet.h"
#include "sim/world/client.h"
#include "sim/world/talkers/talker.h"

namespace asterias::sim {

struct Fleet {
    Observations& seen;
    std::vector<uint16_t> published{};  // by each device
    size_t subscribed = 0;
    uint64_t received = 0, repeated = 0, plain = 0, wills = 0;
    std::string breach{};  // the first
};

class Device final : private Roamer {
public:
    // `fleet` outlives it.
    Device(port::Shard& shard, std::vector<port::Address> doors, Fleet& fleet, Prng prng);

    // Empty when it has received all messages, and its own are acknowledged.
    std::string missing() const;

private:
    void begin() override;
    void step() override;
    size_t read(const Bytes& available) override;
    void on_accepted(bool has_session);
    void on_message(const mqtt::Publish& publish);
    void on_plain(size_t sender, const std::string& payload);
    void on_ack(mqtt::Type type, uint16_t id);
    void require(bool holds, const std::string& what);

    Fleet& fleet_;
    const size_t index_;
    bool is_open_ = false, is_subscribed_ = false;
    std::map<uint16_t, std::string> unanswered_;  // packets by the number of their message
    std::set<uint16_t> unreleased_;
    std::map<size_t, uint64_t> last_from_;
    uint64_t plain_sent_ = 0;
    // What this connection has received from one sender.
    struct Newest {
        uint64_t numbered = 0, plain = 0;
        std::set<uint64_t> wills;  // by the number of the sender's connection
    };
    std::map<size_t, Newest> newest_;
};

}  // namespace asterias::sim
