#include "tool/rabbitmq/connection.h"

#include <algorithm>

#include "client/console/text.h"
#include "proto/amqp/table.h"
#include "tool/rabbitmq/limits.def"

namespace asterias::app::from_rabbitmq {
namespace {

using amqp::Field, amqp::FrameType, amqp::Method;

constexpr uint16_t kOfConnection = 0, kChannel = 1;
constexpr uint16_t kHeartbeatSeconds = 60;
constexpr uint32_t kAskedFrameBytes = 128 * 1024;
// RabbitMQ sends the properties of a message in one frame, even if that exceeds frame-max.
constexpr size_t kReadFrameBytesMax = 64 * 1024 * 1024;
constexpr Duration kConnectTime = seconds(5);
// If a consumer gets no message for this long, the awaited ones have expired or gone elsewhere.
constexpr Duration kConsumerSilence = seconds(1);
constexpr std::string_view kConsumerTag = "asterias-import";

amqp::Writer start_ok(const Broker& broker) {
    const amqp::Table capabilities{Field::of_boolean("authentication_failure_close", true)};
    const amqp::Table properties{
        Field::of_text("product", "Asterias"),
        Field::of_text("connection_name", "asterias import"),
        {Bytes::literal("capabilities"), 'F', amqp::write_table(capabilities)}};
    amqp::Writer out = amqp::method(Method::ConnectionStartOk);
    out.long_text(amqp::write_table(properties).view());
    if (broker.logs_in_by_certificate)
        out.short_text("EXTERNAL").long_text("");
    else
        out.short_text("PLAIN").long_text('\0' + broker.access.user + '\0' +
                                          broker.access.password);
    out.short_text("en_US");
    return out;
}

amqp::Writer closing(Method method) {
    amqp::Writer out = amqp::method(method);
    out.u16(std::to_underlying(amqp::Code::Success)).short_text("").u32(0);
    return out;
}

}  // namespace

// Without the closing handshake, RabbitMQ would log a warning.
Connection::~Connection() {
    if (!socket_) return;
    if (!send(kOfConnection, closing(Method::ConnectionClose))) return;
    std::ignore = frame_until(Clock::now() + kConnectTime);
}

std::unexpected<Error> Connection::failed(amqp::Fault fault) {
    has_channel_ = false;
    fault_ = std::move(fault);
    return fail(kSourceFault, "RabbitMQ at " + broker_.address.describe() + ": " + fault_.text);
}

std::unexpected<Error> Connection::disconnected(amqp::Code code, const std::string& why) {
    socket_.reset();
    received_ = {};
    parsed_ = 0;
    return failed({code, why});
}

std::unexpected<Error> Connection::malformed() {
    return disconnected(amqp::Code::FrameError,
                        "the answer is not AMQP 0-9-1; check the port, and use amqps:// for TLS");
}

Result<> Connection::send(uint16_t channel, const amqp::Writer& method, uint64_t times) {
    if (!socket_) return failed({kLost, "the connection is closed"});
    Chain out;
    for (uint64_t i = 0; i < times; ++i)
        amqp::write_method(out, channel, method);
    const auto written = socket_->write(out.flatten().view());
    if (!written) return disconnected(kLost, written.error().context);
    return {};
}

Result<std::optional<amqp::Frame>> Connection::frame_until(Clock::time_point end) {
    for (;;) {
        auto frame = amqp::read_frame(received_, parsed_, kReadFrameBytesMax);
        if (!frame) return malformed();
        if (frame->is_whole) {
            parsed_ += frame->bytes;
            if (frame->type != FrameType::Heartbeat) return std::move(*frame);
            continue;
        }
        BytesBuilder unread;
        unread.append(received_.view().substr(parsed_));
        while (unread.size() < frame->bytes && Clock::now() < end) {
            const auto more = socket_->read();
            if (!more && more.error().code == Errc::Timeout) continue;
            if (!more) return disconnected(kLost, more.error().context);
            if (more->empty()) return disconnected(kLost, "the broker has closed the connection");
            unread.append(*more);
        }
        received_ = unread.take();
        parsed_ = 0;
        if (received_.size() < frame->bytes) return std::nullopt;
    }
}

Result<amqp::Frame> Connection::next_frame() {
    auto frame = TRY(frame_until(Clock::now() + broker_.patience));
    if (!frame) return disconnected(kLost, "no answer in time");
    return std::move(*frame);
}

Result<Connection::Answer> Connection::answer_in(const amqp::Frame& frame) {
    amqp::Reader in(frame.payload);
    const auto method = static_cast<Method>(in.u32());
    if (frame.type != FrameType::Method || !in.ok()) return malformed();
    if (method != Method::ChannelClose && method != Method::ConnectionClose)
        return Answer{method, in.rest()};
    const auto code = static_cast<amqp::Code>(in.u16());
    const std::string text = shown(in.short_text().view());
    if (method == Method::ChannelClose) {
        TRY(send(kChannel, amqp::method(Method::ChannelCloseOk)));
        return failed({code, text});
    }
    std::ignore = send(kOfConnection, amqp::method(Method::ConnectionCloseOk));
    // RabbitMQ reports an internal error while a quorum queue has no leader.
    const bool may_pass = code == amqp::Code::InternalError || code == amqp::Code::ResourceError;
    return disconnected(may_pass ? kLost : code, text);
}

Result<Connection::Answer> Connection::next_answer() { return answer_in(TRY(next_frame())); }

// An unexpected delivery ends the connection, because a later acknowledgement would cover it.
Result<Bytes> Connection::call(uint16_t channel, const amqp::Writer& method, Method answer) {
    TRY(send(channel, method));
    Answer received = TRY(next_answer());
    if (received.method != answer) return disconnected(kLost, "an unexpected method has arrived");
    return std::move(received.arguments);
}

Result<> Connection::log_in() {
    auto socket = Socket::connect(broker_.address, kConnectTime, broker_.access.tls);
    if (!socket) return disconnected(kLost, socket.error().context);
    socket_.emplace(std::move(*socket)).set_timeout(kConsumerSilence);
    if (const auto written = socket_->write(amqp::kProtocolHeader); !written)
        return disconnected(kLost, written.error().context);

    const Answer start = TRY(next_answer());
    amqp::Reader greeting(start.arguments);
    greeting.u16();  // the version
    const amqp::Table properties = amqp::read_table(greeting.long_text());
    if (start.method != Method::ConnectionStart || !greeting.ok()) return malformed();
    const Field* name = amqp::find_field(properties, "cluster_name");
    cluster_name_ = name && !name->value.empty() ? name->value.str() : broker_.address.describe();

    const Bytes tune = TRY(call(kOfConnection, start_ok(broker_), Method::ConnectionTune));
    amqp::Reader offer(tune);
    offer.u16();  // the most channels
    const uint32_t frame_bytes = offer.u32();
    TRY(send(kOfConnection,
             amqp::method(Method::ConnectionTuneOk)
                 .u16(kChannel)
                 .u32(frame_bytes ? std::min(frame_bytes, kAskedFrameBytes) : kAskedFrameBytes)
                 .u16(kHeartbeatSeconds)));
    TRY(call(kOfConnection,
             amqp::method(Method::ConnectionOpen).short_text(vhost_).short_text("").u8(0),
             Method::ConnectionOpenOk));
    return {};
}

Result<> Connection::open() {
    has_failed_to_open_ = true;
    if (!socket_) TRY(log_in());
    has_failed_to_open_ = false;
    if (has_channel_) return {};
    TRY(call(kChannel, amqp::method(Method::ChannelOpen).short_text(""), Method::ChannelOpenOk));
    has_channel_ = true;
    return {};
}

Result<Depth> Connection::depth_of(const std::string& queue) {
    constexpr uint8_t kPassive = 1;
    TRY(open());
    const Bytes declared = TRY(call(
        kChannel, amqp::method(Method::QueueDeclare).u16(0).short_text(queue).u8(kPassive).u32(0),
        Method::QueueDeclareOk));
    amqp::Reader in(declared);
    in.short_text();
    const Depth depth{in.u32(), in.u32()};
    if (!in.ok()) return malformed();
    return depth;
}

Result<> Connection::read_delivery(const Answer& answer, Wanted wanted, Taken& taken) {
    amqp::Reader in(answer.arguments);
    if (answer.method == Method::BasicDeliver) in.short_text();
    Delivery delivery{.tag = in.u64()};
    queue::Imported& message = delivery.message;
    in.u8();  // the flag `redelivered`
    message.exchange = in.short_text();
    message.routing_key = in.short_text();

    const amqp::Frame header = TRY(next_frame());
    amqp::Reader head(header.payload);
    head.u32();  // the class, and a reserved field
    delivery.body_bytes = head.u64();
    message.properties = head.rest();
    if (!in.ok() || !head.ok() || header.type != FrameType::Header ||
        taken.deliveries.size() == wanted.count)
        return malformed();

    const bool keeps = delivery.body_bytes <= wanted.body_bytes_max && taken.bytes < kTakenBytesMax;
    BytesBuilder body(keeps ? delivery.body_bytes : 0);
    for (uint64_t left = delivery.body_bytes; left > 0;) {
        const amqp::Frame part = TRY(next_frame());
        if (part.type != FrameType::Body || part.payload.size() > left) return malformed();
        left -= part.payload.size();
        if (keeps) body.append(part.payload.view());
    }
    message.body = body.take();
    taken.bytes += message.body.size();
    taken.deliveries.push_back(std::move(delivery));
    return {};
}

Result<std::vector<Delivery>> Connection::get(const std::string& queue, Wanted wanted) {
    TRY(open());
    TRY(send(kChannel, amqp::method(Method::BasicGet).u16(0).short_text(queue).u8(0),
             wanted.count));
    Taken taken;
    for (uint64_t i = 0; i < wanted.count; ++i) {
        const Answer answer = TRY(next_answer());
        if (answer.method == Method::BasicGetEmpty) continue;
        if (answer.method != Method::BasicGetOk) return malformed();
        TRY(read_delivery(answer, wanted, taken));
    }
    return std::move(taken.deliveries);
}

Result<std::vector<Delivery>> Connection::consume(const std::string& queue, Wanted wanted) {
    TRY(open());
    const auto prefetch = static_cast<uint16_t>(wanted.count);
    TRY(call(kChannel, amqp::method(Method::BasicQos).u32(0).u16(prefetch).u8(0),
             Method::BasicQosOk));
    // The broker may still know the previous consumer, so each one has a tag of its own.
    const std::string tag = std::string(kConsumerTag) + "-" + std::to_string(++consumers_);
    TRY(call(
        kChannel,
        amqp::method(Method::BasicConsume).u16(0).short_text(queue).short_text(tag).u8(0).u32(0),
        Method::BasicConsumeOk));
    Taken taken;
    while (taken.deliveries.size() < wanted.count) {
        const auto frame = TRY(frame_until(Clock::now() + kConsumerSilence));
        if (!frame) break;
        const Answer answer = TRY(answer_in(*frame));
        if (answer.method != Method::BasicDeliver) return malformed();
        TRY(read_delivery(answer, wanted, taken));
    }
    TRY(send(kChannel, amqp::method(Method::BasicCancel).short_text(tag).u8(0)));
    for (;;) {
        const Answer answer = TRY(next_answer());
        if (answer.method == Method::BasicCancelOk) return std::move(taken.deliveries);
        if (answer.method != Method::BasicDeliver) return malformed();
        TRY(read_delivery(answer, wanted, taken));
    }
}

Result<> Connection::acknowledge(uint64_t tag) {
    constexpr uint8_t kMultiple = 1;
    if (!has_channel_) return failed({kLost, "the channel is closed"});
    return send(kChannel, amqp::method(Method::BasicAck).u64(tag).u8(kMultiple));
}

void Connection::give_back() {
    if (!std::exchange(has_channel_, false)) return;
    const auto closed = call(kChannel, closing(Method::ChannelClose), Method::ChannelCloseOk);
    if (!closed) std::ignore = disconnected(kLost, fault_.text);
}

}  // namespace asterias::app::from_rabbitmq
