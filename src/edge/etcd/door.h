// edge/etcd/door.h: the etcd port of one shard. It serves gRPC and the JSON routes.
// Threading: one shard.
#pragma once

#include <set>

#include "edge/etcd/call.h"
#include "edge/etcd/options.h"
#include "edge/shared/records/roll.h"

namespace asterias::edge_etcd {

// One connection of the etcd door. Its first bytes decide between HTTP/2 and HTTP/1.1, and each of
// its streams is an EtcdCall.
// 1. A call is destroyed only in flush() or with the connection, never inside a call of its own.
// 2. The connection reads nothing while the socket holds much that the client has not taken.
// Threading: one shard.
class Connection final : private port::ConnectionHandler {
public:
    // `destroy` takes effect after the present callback.
    Connection(EtcdParts& parts, std::unique_ptr<port::Connection> socket,
               std::function<void()> destroy);
    ~Connection() override;

    // For the door.
    bool give_way() const { return !was_admitted_; }
    bool has_calls() const { return !calls_.empty(); }
    // Takes no further calls, ends the streams, and closes when the other calls are answered.
    void shut_down();
    void close();
    void review_users();
    edge::Sighting sighting() const {
        return {peer_, began_, seat_.user(), {}, "open calls: " + std::to_string(calls_.size())};
    }
    // Once a second: ends what has waited too long for the client.
    void tick();

    // For its calls.
    EtcdParts& parts() const { return parts_; }
    const port::PeerIdentity& peer() const { return peer_; }
    grpc::Transport& transport() const { return *transport_; }
    // Returns null unless identify() has found the user of this token last.
    const edge::User* known_user(const std::string& token) const {
        return user_ && token == token_ ? &*user_ : nullptr;
    }
    void identify(const std::string& token, Done<edge::User> done);
    // False if the door has no room for the change.
    bool hold(size_t before, size_t now);
    // A call has given something to the transport.
    void on_output();
    void on_finished(grpc::StreamId stream);
    // Whether a call should send nothing more for now. If so, it receives on_room() later.
    bool is_full(grpc::StreamId stream);
    bool may_send(size_t bytes) const;

private:
    port::Consumed on_data(const Bytes& available) override;
    void on_end_of_stream() override { shut_down(); }
    void on_closed(const Error&) override { end(); }
    void on_drained() override { flush_later(); }

    void take_events();
    Answered<edge::User> seated(edge::User user);
    void count_unread();
    void on_recount();
    void flush_later();
    void flush();
    void end();

    EtcdParts& parts_;
    const std::unique_ptr<port::Connection> socket_;
    const port::PeerIdentity peer_;
    const Instant began_;
    const std::function<void()> destroy_;
    std::unique_ptr<grpc::Transport> transport_;  // null until the first bytes have come
    // The last token that was accepted. Its user is kept until users change.
    std::string token_;
    std::optional<edge::User> user_;
    edge::Seat seat_;
    size_t request_bytes_ = 0, body_bytes_ = 0, unread_bytes_ = 0;  // charged to the door
    Instant last_read_, last_request_;  // when the client last took bytes, and last owed none
    bool was_admitted_ = false, will_flush_ = false, is_paused_ = false;
    bool is_closing_ = false, has_ended_ = false;
    std::vector<grpc::StreamId> finished_;
    std::set<grpc::StreamId> full_;
    std::map<grpc::StreamId, EtcdCall> calls_;
    edge::Timer recount_;
    edge::Anchor<Connection> anchor_{*this};
};

}  // namespace asterias::edge_etcd

namespace asterias::edge {
class Gateway;
}  // namespace asterias::edge

namespace asterias::edge_etcd {

std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, Options options);

}  // namespace asterias::edge_etcd
