// edge/mqtt/connection.h: one connection of the MQTT door, with its user.
// 1. The packets that it has taken still take effect when the socket closes.
// 2. It takes no packet while its session waits, or has many steps under way. It still reads up to
//    kSmallBytes ahead, so that a reset does not destroy the last packets of a client.
// Threading: one shard.
#pragma once

#include "edge/mqtt/session.h"
#include "edge/mqtt/transport.h"
#include "edge/shared/records/roll.h"

namespace asterias::edge_mqtt {

class Connection final : private port::ConnectionHandler {
public:
    // `destroy` takes effect after the present callback.
    Connection(MqttParts& shared, std::unique_ptr<port::Connection> socket,
               std::function<void()> destroy);
    ~Connection() override;

    bool give_way() const { return !session_.has_value(); }
    // Tells the client why, and closes.
    void fail(const Fault& fault);
    // Begins the session of a client that has logged in, or that is a part of this node.
    void admit(mqtt::Connect connect, std::optional<edge::User> found);
    void review_user();
    edge::Sighting sighting() const { return {peer_, began_, seat_.user(), client_id_}; }
    // Twice a second.
    void tick();
    void excuse(Duration standstill);

    // For the session.
    bool is_open() const { return !is_closed_; }
    // Requires: is_open().
    mqtt::Replies replies() { return {socket_->out(), terms, &parts.statistics.traffic}; }
    // The rights are those of PUBLISH and SUBSCRIBE on a channel of this name, or the user's rules
    // for MQTT. As in Mosquitto, those rules let a client hold any filter that is not shared
    // (Listen), and decide for each message whether the client receives it (Subscribe).
    enum class Use : uint8_t { Publish, Subscribe, Listen };
    bool allows(Use use, std::string_view name) const;
    // As allows(), and it records a refusal and counts against the rate of the user.
    Checked<> permit(Use use, std::string_view name);
    // Whether the client has read enough for one more live message, or for a page of stored ones.
    bool has_room_for_live(size_t bytes);
    bool has_room_for_page();
    void count_unread();
    // The session may be able to take packets again, or may have finished.
    void on_progress();

    MqttParts& parts;
    mqtt::Terms terms;
    edge::User user;

private:
    port::Consumed on_data(const Bytes& available) override;
    void on_end_of_stream() override;
    void on_closed(const Error&) override;
    void on_drained() override;

    port::Consumed take_input(const Bytes& available);
    void take_last_packets();
    Checked<port::Consumed> take_frames(const Bytes& available);
    Checked<> take_connect(const mqtt::Frame& frame);
    void on_verdict(const mqtt::Connect& connect, edge::Guard::Verdict verdict);
    bool must_pause() const;
    void close();

    const std::unique_ptr<Transport> socket_;
    const port::PeerIdentity peer_;
    const Instant began_;
    std::function<void()> destroy_;
    edge::Seat seat_;
    edge::Guard::GiveUp login_;
    std::string client_id_;  // as the client gave it, so an assigned ID matches no rule with %c
    // Before the login, `last_heard_` is the start. At `last_short_`, little was unread.
    Instant last_heard_, last_short_;
    Duration silence_max_ = kConnectTime;  // 0 for none
    size_t unfinished_bytes_ = 0, unread_bytes_ = 0;
    bool is_logging_in_ = false, is_resting_ = false, is_closed_ = false;
    Bytes ahead_;  // a copy of the input that waits, unless that is too much
    bool is_backed_up_ = false, has_input_ended_ = false;
    std::optional<Session> session_;
    edge::Timer delay_;  // for the rate of the user, or after a wrong password
    edge::Anchor<Connection> anchor_{*this};
};

}  // namespace asterias::edge_mqtt
