// edge/zookeeper/connection.h: one socket of the ZooKeeper port, with its handshake, its buffers
// and its timeouts. The protocol has no message for a fault of the server, so the connection is
// closed, and the node logs the reason. Threading: one shard.
#pragma once

#include "edge/shared/records/roll.h"
#include "edge/zookeeper/session.h"

namespace asterias::edge_zookeeper {

class Connection final : private port::ConnectionHandler {
public:
    Connection(DoorParts& parts, std::unique_ptr<port::Connection> socket,
               std::function<void()> destroy);
    ~Connection() override;

    // The door calls these.
    bool give_way() const { return !session_ || !session_->login().rights(); }
    void tick();
    void excuse(Duration standstill) { last_progress_ += standstill; }
    edge::Sighting sighting() const;
    void review_user();
    // Closes the connection as soon as the requests at the leader are answered.
    void end() { session_ ? session_->end() : close(); }

    // The session calls these.
    const port::PeerIdentity& peer() const { return peer_; }
    bool is_closed() const { return !destroy_; }
    // If this returns false, the session is resumed when the client has read its responses.
    bool has_room() const;
    void send(int32_t xid, const zk::Answer& answer);
    // Counts the buffers again, and pauses or resumes reading.
    void recount();
    void fail(std::string_view why);
    void close();

private:
    port::Consumed on_data(const Bytes& available) override;
    void on_end_of_stream() override;
    void on_closed(const Error&) override { close(); }
    void on_drained() override;
    bool is_crowded() const { return parts_.buffers_bytes > parts_.buffers_bytes_max / 2; }
    bool must_pause() const;
    void take_word(std::string_view word);
    void take_handshake(const Bytes& packet);
    void on_attached(zk::Handshake handshake, Instant asked, const kv::Reply& reply);

    DoorParts& parts_;
    const std::unique_ptr<port::Connection> socket_;
    const port::PeerIdentity peer_;
    std::function<void()> destroy_;
    const Instant began_;
    Instant last_progress_;
    bool has_greeted_ = false, is_paused_ = false;
    size_t unfinished_bytes_ = 0, counted_bytes_ = 0;
    std::optional<Session> session_;
    edge::Anchor<Connection> anchor_{*this};
};

}  // namespace asterias::edge_zookeeper
