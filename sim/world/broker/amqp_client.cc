#include "sim/world/broker/amqp_client.h"

#include "proto/amqp/properties.h"

namespace asterias::sim {
namespace {

constexpr Duration kHeartbeatGap = milliseconds(400);
constexpr std::string_view kGuestLogin{"\0guest\0guest", 12};
constexpr uint8_t kDurableBit = 2;

}  // namespace

AmqpClient::AmqpClient(port::Shard& shard, std::vector<port::Address> doors, Books& books,
                       Prng prng)
    : Roamer(shard, std::move(doors), books.seen.strange, prng),
      books_(books),
      publisher_(books.new_number()) {}

void AmqpClient::transmit(Chain& frames) {
    sent_at_ = books_.seen.now();
    say(frames.flatten().str());
}

void AmqpClient::send(const amqp::Writer& method, uint16_t channel) {
    Chain frames;
    amqp::write_method(frames, channel, method);
    transmit(frames);
}

void AmqpClient::call(const amqp::Writer& method) {
    ++calls_;
    send(method);
}

void AmqpClient::publish(size_t change, bool by_detour) {
    const size_t number = books_.add_message({.change = change,
                                              .publisher = publisher_,
                                              .pipeline = pipeline_,
                                              .delay_ms = by_detour ? kDetourMs : 0},
                                             prng_);
    const auto& message = books_.history.messages[number];
    books_.tell(pipeline_, "change " + std::to_string(change) + " publishes message " +
                               std::to_string(number));
    amqp::Writer out = amqp::method(amqp::Method::BasicPublish);
    out.u16(0).short_text(message.queues.size() > 1 && !by_detour ? kFanoutExchange : "");
    out.short_text(by_detour ? kDetourQueue : message.queues[0]).u8(1);  // mandatory
    amqp::Properties properties;
    properties[amqp::Property::Priority] = amqp::Writer().u8(message.priority).take();
    Chain frames;
    amqp::write_method(frames, 1, out);
    amqp::write_content(frames, 1, properties.write().view(), Bytes::copy(books_.body_of(number)),
                        amqp::kFrameBytesMin);
    transmit(frames);
}

void AmqpClient::begin() {
    forget_channel(heard_at_);
    is_open_ = has_heartbeats_ = false;
    calls_ = 0;
    say(std::string(amqp::kProtocolHeader));
}

void AmqpClient::step() {
    if (is_open_ && calls_ == 0 && !books_.is_closed) work();
    if (!has_heartbeats_ || books_.seen.now() - sent_at_ < kHeartbeatGap) return;
    Chain frames;
    amqp::write_heartbeat(frames);
    transmit(frames);
}

void AmqpClient::open_channel() {
    using enum amqp::Method;
    is_open_ = true;
    pipeline_ = books_.new_number();
    call(amqp::method(ChannelOpen).short_text(""));
    amqp::Writer exchange = amqp::method(ExchangeDeclare);
    call(exchange.u16(0).short_text(kFanoutExchange).short_text("fanout").u8(kDurableBit).u32(0));
    const Bytes arguments = amqp::write_table({amqp::Field::of_integer("x-max-priority", 1)});
    for (const char* queue : kBrokerQueues) {
        amqp::Writer declare = amqp::method(QueueDeclare), bind = amqp::method(QueueBind);
        call(declare.u16(0).short_text(queue).u8(kDurableBit).long_text(arguments.view()));
        call(bind.u16(0).short_text(queue).short_text(kFanoutExchange).short_text("").u8(0).u32(0));
    }
    if (books_.has_groups) {
        const Bytes expiry =
            amqp::write_table({amqp::Field::of_integer("x-message-ttl", kDetourMs),
                               amqp::Field::of_text("x-dead-letter-exchange", kFanoutExchange)});
        amqp::Writer declare = amqp::method(QueueDeclare);
        call(declare.u16(0).short_text(kDetourQueue).u8(kDurableBit).long_text(expiry.view()));
    }
    prepare_channel();
}

void AmqpClient::close_channel() {
    call(amqp::method(amqp::Method::ChannelClose).u16(200).short_text("").u32(0));
}

size_t AmqpClient::read(const Bytes& available) {
    heard_at_ = books_.seen.now();
    for (size_t at = 0;;) {
        const auto frame = amqp::read_frame(available, at, amqp::kFrameBytesMin);
        if (!frame) {
            breaches_.push_back("bytes that are no AMQP: " + frame.error().text);
            hang_up();
            return available.size();
        }
        if (!frame->is_whole) return at;
        at += frame->bytes;
        if (frame->type == amqp::FrameType::Method) {
            amqp::Reader in(frame->payload);
            const auto method = static_cast<amqp::Method>(in.u32());
            frame->channel == 0 ? take_of_connection(method, in) : take_of_channel(method, in);
        } else if (frame->type != amqp::FrameType::Heartbeat) {
            take_content(*frame);
        }
    }
}

void AmqpClient::take_of_connection(amqp::Method method, amqp::Reader& in) {
    using enum amqp::Method;
    if (method == ConnectionStart) {
        amqp::Writer out = amqp::method(ConnectionStartOk);
        send(out.u32(0).short_text("PLAIN").long_text(kGuestLogin).short_text("en_US"), 0);
    } else if (method == ConnectionTune) {
        has_heartbeats_ = prng_.chance(heartbeat_chance_);
        send(amqp::method(ConnectionTuneOk).u16(1).u32(amqp::kFrameBytesMin).u16(has_heartbeats_),
             0);
        send(amqp::method(ConnectionOpen).short_text("/").short_text("").u8(0), 0);
    } else if (method == ConnectionOpenOk) {
        open_channel();
    } else {
        if (method == ConnectionClose && amqp::Code{in.u16()} == amqp::Code::ConnectionForced)
            ++books_.sites["broker.forced"];
        else
            breaches_.push_back("a connection of AMQP receives " + in.short_text().str());
        is_open_ = false;
        hang_up();
    }
}

void AmqpClient::take_of_channel(amqp::Method method, amqp::Reader& in) {
    using enum amqp::Method;
    if (method == BasicAck) {
        const uint64_t tag = in.u64();
        on_confirm(tag, in.u8() & 1);
    } else if (method == BasicDeliver || method == BasicGetOk) {
        arrival_ = {.consumer = method == BasicDeliver ? in.short_text().str() : ""};
        arrival_.tag = in.u64();
        arrival_.is_redelivered = in.u8() & 1;
    } else if (method == ChannelClose || method == BasicNack || method == BasicReturn ||
               calls_ == 0) {
        const uint32_t id = std::to_underlying(method);
        in.u16();  // the code of a close or a return
        breaches_.push_back("a channel of AMQP receives the method " + std::to_string(id >> 16) +
                            "." + std::to_string(id & UINT16_MAX) + " " + in.short_text().str());
        is_open_ = false;
        hang_up();
    } else {
        take_answer();
        if (method != ChannelCloseOk) return;
        forget_channel(heard_at_);
        open_channel();
    }
}

void AmqpClient::take_answer() {
    if (--calls_ > 0) return;
    books_.is_declared = true;
    on_answered();
}

void AmqpClient::take_content(const amqp::Frame& frame) {
    if (frame.type == amqp::FrameType::Header) {
        amqp::Reader in(frame.payload);
        in.u32();  // the class, and a reserved field
        body_bytes_ = in.u64();
        const amqp::Table headers = amqp::Properties::read(in.rest()).value().headers();
        if (const amqp::Field* earlier = amqp::find_field(headers, "x-delivery-count"))
            arrival_.count += earlier->integer().value();
        return;
    }
    arrival_.body += frame.payload.view();
    if (arrival_.body.size() < body_bytes_) return;
    if (arrival_.count > 1 && !arrival_.is_redelivered)
        breaches_.emplace_back("a second delivery is not marked as redelivered");
    on_message(arrival_);
    if (arrival_.consumer.empty()) take_answer();
}

}  // namespace asterias::sim
