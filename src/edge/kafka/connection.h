// edge/kafka/connection.h: one connection of the Kafka door.
// 1. Requests begin in order, and their responses leave in that order.
// 2. A request that cannot be read, or whose API or version is not served, closes the connection
//    as in Kafka. The earlier requests are answered first, and no later one begins.
// 3. It reads no further while a whole request has to wait, or while the door has no room for it.
// Threading: one shard.
#pragma once

#include <deque>

#include "edge/kafka/exchange.h"
#include "edge/shared/records/roll.h"

namespace asterias::edge_kafka {

class Connection final : private port::ConnectionHandler {
public:
    // `destroy` takes effect after the present callback.
    Connection(KafkaParts& parts, std::unique_ptr<port::Connection> socket,
               std::function<void()> destroy);
    ~Connection() override;

    bool was_admitted() const { return line_->user.has_value(); }
    bool give_way() {
        if (!was_admitted()) end();
        return !was_admitted();
    }
    // Begins no more requests, and ends when those that run are answered.
    void wind_up();
    void end();
    void review_user();
    edge::Sighting sighting() const {
        return {line_->peer, began_, line_->seat.user(), client_id_};
    }
    // Once a second, for the time-outs.
    void tick();

private:
    port::Consumed on_data(const Bytes& available) override;
    void on_end_of_stream() override;
    void on_closed(const Error&) override { end(); }
    void on_drained() override { make_progress(); }

    bool accepts_length(size_t length);
    bool has_room_for(size_t length);
    bool may_begin(const Bytes& request);
    void begin(const Bytes& request);
    void make_progress();
    void send_ready();
    void refuse(std::string_view why);
    void count_buffered(size_t bytes);
    void count_unread();
    void set_paused(bool is_paused);
    void look_again(Duration delay);

    KafkaParts& parts_;
    const std::unique_ptr<port::Connection> socket_;
    const std::function<void()> destroy_;
    const std::shared_ptr<Line> line_;
    std::deque<std::shared_ptr<Exchange>> exchanges_;
    const Instant began_;
    std::string client_id_;  // the first one that the client has sent
    // Since when the present request, and unread responses, hold memory that others wait for.
    Instant holds_input_since_, holds_output_since_;
    size_t buffered_bytes_ = 0, running_bytes_ = 0, unread_bytes_ = 0;
    bool has_room_ = false;     // for the request that is being received
    bool has_backlog_ = false;  // the socket will show bytes again that were left for later
    bool is_parsing_ = false, is_paused_ = false, is_winding_up_ = false, has_ended_ = false;
    edge::Timer timer_;
};

}  // namespace asterias::edge_kafka
