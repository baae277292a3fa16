// edge/amqp/publishing.h: the messages that the client of one channel publishes: their frames,
// their confirms and their returns. Threading: one shard.
#pragma once

#include "edge/amqp/outbox.h"

namespace asterias::edge_amqp {

class Publishing {
public:
    // Both outlive it.
    Publishing(Line& line, Outbox& outbox, uint16_t channel)
        : line_(line), outbox_(outbox), channel_(channel) {}
    Publishing(const Publishing&) = delete;
    ~Publishing() { drop_message(); }

    // True between basic.publish and the last frame of its message.
    bool is_in_message() const { return step_.has_value(); }
    Checked<> begin(amqp::Reader& in);
    // `reply_queue` is that of Consuming.
    Checked<> take_content(const amqp::Frame& frame, const Bytes& reply_queue);
    void drop_message();

    uint64_t unconfirmed() const { return last_published_ - last_confirmed_; }
    bool has_confirms() const { return has_confirms_; }
    void begin_confirms() { has_confirms_ = true; }
    // Confirms the messages whose results have come, with one method.
    void send_confirms();

private:
    Checked<> take_header(const Bytes& payload, const Bytes& reply_queue);
    Checked<> read_properties(amqp::Properties properties, const Bytes& reply_queue);
    Checked<> finish();
    void on_result(const Step& step, const QueueOutcome& outcome, uint64_t confirm);

    Line& line_;
    Outbox& outbox_;
    const uint16_t channel_;
    std::optional<Step> step_;
    std::optional<uint64_t> body_bytes_;  // from the header frame
    BytesBuilder body_;                   // if it has several frames
    size_t counted_bytes_ = 0;
    bool has_confirms_ = false;
    uint64_t last_published_ = 0, last_stored_ = 0, last_confirmed_ = 0;
};

}  // namespace asterias::edge_amqp
