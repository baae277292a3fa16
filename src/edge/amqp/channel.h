// edge/amqp/channel.h: one channel of a connection. Its sessions in the store end with it.
// Threading: one shard.
#pragma once

#include "edge/amqp/consuming.h"
#include "edge/amqp/line.h"

namespace asterias::edge_amqp {

// The messages that the client of one channel publishes: their frames, their confirms and their
// returns. Threading: one shard.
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

class Channel final : private Session::Listener, private Outbox {
public:
    // `connection` is the session of the line, which outlives the channel.
    Channel(Line& line, uint16_t number, const Bytes& connection);
    Channel(const Channel&) = delete;
    ~Channel();

    void take(const amqp::Frame& frame);
    // The connection closes. The channel removes itself when its steps have run.
    void wind_up();
    // Its steps still run, but it sends nothing more.
    void detach();
    void on_room();
    void review_rights();
    bool inspect(Inspection& inspection, std::vector<management::Channel>& all) const;

private:
    enum class State : uint8_t {
        Open,
        Closing,  // the client has closed it, and gets close-ok when the session has ended
        Failed,   // the server has closed it, and waits for close-ok
        Silent,   // nothing more is sent
    };

    Checked<> take_method(Method method, amqp::Reader& in);
    void take_while_closed(Method method);
    Checked<> declare(Method method, amqp::Reader& in);
    Checked<> select_confirms(amqp::Reader& in);
    Checked<> take_of_transaction(Method method);
    void drop_transaction();
    void fail(const amqp::Fault& fault, Method cause);
    void recount();

    bool wants_claims() override { return line_.may_send(number_, 0); }
    bool on_claim(const Claim& claim) override { return consuming_.deliver(claim); }
    uint64_t oldest_claim() const override { return consuming_.oldest_claim(); }
    void on_progress() override;
    void on_blocked(std::string_view why) override;
    void on_fault(const amqp::Fault& fault, const Step& step) override;
    void on_ended(const amqp::Fault* fault) override;

    void send(const amqp::Writer& method) override;
    void order(Session::Item item) override;
    Checked<> order_in_transaction(Session::Item item) override;
    void reply(amqp::Writer method) override;
    void close_with(const amqp::Fault& fault) override;

    Line& line_;
    const uint16_t number_;
    State state_ = State::Open;
    Dispatcher* session_;  // null once it has ended or is abandoned
    Consuming consuming_{line_, *this, number_};
    Publishing publishing_{line_, *this, number_};
    Bytes last_queue_;
    bool has_transactions_ = false, is_blocked_ = false, is_winding_up_ = false;
    std::vector<Session::Item> transaction_;
    size_t transaction_bytes_ = 0, queued_bytes_ = 0;
};

}  // namespace asterias::edge_amqp
