#include "load/amqp_session.h"

#include <cstring>
#include <deque>

#include "base/prng.h"
#include "proto/amqp/frame.h"
#include "proto/amqp/table.h"

namespace asterias::load {
namespace {

using amqp::Method;
using amqp::method;

constexpr uint16_t kChannel = 1;
constexpr uint32_t kFrameBytes = 128 * 1024;
constexpr uint8_t kDurable = 0x02, kPersistent = 2;
constexpr std::string_view kGuest{"\0guest\0guest", 12};

class AmqpSession final : public Session {
public:
    AmqpSession(AmqpRole role, std::string queue, uint16_t prefetch, uint64_t seed)
        : role_(role), queue_(std::move(queue)), prefetch_(prefetch), prng_(seed) {}

    void greet(std::string& out) override { out.append(amqp::kProtocolHeader); }

    void ask(const Request& request, std::string& out) override {
        if (role_ == AmqpRole::Consume) return;
        if (message_.empty()) message_ = frames_of(request.value);
        draw_body(request.value.size());
        (is_ready_ ? out : waiting_).append(message_);
        if (role_ == AmqpRole::Publish) confirms_.push_back(Confirm::Awaited);
    }

    size_t receive(const Bytes& input, std::string& out, Finished& finished) override {
        size_t at = 0;
        while (!finished.broken) {
            const auto frame = amqp::read_frame(input, at, kFrameBytes);
            if (!frame) break_off(finished, frame.error().text);
            if (!frame || !frame->is_whole) break;
            take(*frame, finished);
            at += frame->bytes;
        }
        if (!answers_.empty()) out.append(answers_.flatten().view());
        answers_.clear();
        return at;
    }

private:
    enum class Confirm : uint8_t { Awaited, Ack, Nack };

    static void break_off(Finished& finished, std::string why) {
        finished.broken = true;
        finished.first_failure = std::move(why);
    }

    std::string frames_of(std::string_view body) const {
        amqp::Properties properties;
        properties[amqp::Property::DeliveryMode] = amqp::Writer().u8(kPersistent).take();
        Chain frames;
        amqp::write_method(
            frames, kChannel,
            method(Method::BasicPublish).u16(0).short_text("").short_text(queue_).u8(0));
        amqp::write_content(frames, kChannel, properties.write().view(), Bytes::copy(body),
                            kFrameBytes);
        return frames.flatten().str();
    }

    // The body lies before the last byte of the frames.
    void draw_body(size_t bytes) {
        char* body = message_.data() + message_.size() - 1 - bytes;
        for (size_t at = 0; at < bytes; at += sizeof(uint64_t)) {
            const uint64_t drawn = prng_.next();
            std::memcpy(body + at, &drawn, std::min(sizeof drawn, bytes - at));
        }
    }

    void send(const amqp::Writer& one, uint16_t channel = kChannel) {
        amqp::write_method(answers_, channel, one);
    }

    void take(const amqp::Frame& frame, Finished& finished) {
        amqp::Reader in(frame.payload);
        if (frame.type == amqp::FrameType::Heartbeat) return;
        if (frame.type == amqp::FrameType::Method) return on_method(in, finished);
        if (frame.type == amqp::FrameType::Header) {
            in.u32();  // the class and the weight
            missing_bytes_ = in.u64();
        } else {
            missing_bytes_ -= frame.payload.size();
        }
        if (missing_bytes_ > 0) return;
        send(method(Method::BasicAck).u64(delivery_tag_).u8(0));
        ++finished.done;
    }

    void on_method(amqp::Reader& in, Finished& finished) {
        switch (const auto id = static_cast<Method>(in.u32())) {
            case Method::BasicDeliver:
                in.short_text();  // the consumer
                delivery_tag_ = in.u64();
                return;
            case Method::BasicAck:
                return on_confirm(Confirm::Ack, in, finished);
            case Method::BasicNack:
                return on_confirm(Confirm::Nack, in, finished);
            case Method::ConnectionClose:
            case Method::ChannelClose:
                in.u16();  // the code
                return break_off(finished, in.short_text().str());
            default:
                return go_on_opening(id);
        }
    }

    void go_on_opening(Method last) {
        switch (last) {
            case Method::ConnectionStart:
                return send(method(Method::ConnectionStartOk)
                                .long_text("")
                                .short_text("PLAIN")
                                .long_text(kGuest)
                                .short_text("en_US"),
                            0);
            case Method::ConnectionTune:
                send(method(Method::ConnectionTuneOk).u16(kChannel).u32(kFrameBytes).u16(0), 0);
                return send(method(Method::ConnectionOpen).short_text("/").short_text("").u8(0), 0);
            case Method::ConnectionOpenOk:
                return send(method(Method::ChannelOpen).short_text(""));
            case Method::ChannelOpenOk:
                return declare();
            case Method::QueueDeclareOk:
                if (role_ == AmqpRole::Publish) return send(method(Method::ConfirmSelect).u8(0));
                return send(method(Method::BasicQos).u32(0).u16(prefetch_).u8(0));
            case Method::BasicQosOk:
                return send(method(Method::BasicConsume)
                                .u16(0)
                                .short_text(queue_)
                                .short_text("")
                                .u8(0)
                                .long_text(""));
            case Method::ConfirmSelectOk:
            case Method::BasicConsumeOk:
                is_ready_ = true;
                return answers_.append(std::exchange(waiting_, {}));
            default:
                return;
        }
    }

    void declare() {
        const Bytes arguments = amqp::write_table({amqp::Field::of_text("x-queue-type", "quorum")});
        send(method(Method::QueueDeclare)
                 .u16(0)
                 .short_text(queue_)
                 .u8(kDurable)
                 .long_text(arguments.view()));
    }

    // Confirms may come in any order, and operations finish in the order of asking.
    void on_confirm(Confirm confirm, amqp::Reader& in, Finished& finished) {
        const uint64_t last = in.u64() - first_tag_;
        const bool is_multiple = (in.u8() & 1) != 0;
        if (last >= confirms_.size()) return break_off(finished, "a confirm of no open message");
        for (uint64_t i = is_multiple ? 0 : last; i <= last; ++i)
            if (confirms_[i] == Confirm::Awaited) confirms_[i] = confirm;
        while (!confirms_.empty() && confirms_.front() != Confirm::Awaited) {
            if (confirms_.front() == Confirm::Nack) {
                finished.failed.push_back(finished.done);
                finished.first_failure = "basic.nack";
            }
            ++finished.done;
            ++first_tag_;
            confirms_.pop_front();
        }
    }

    const AmqpRole role_;
    const std::string queue_;
    const uint16_t prefetch_;
    Prng prng_;
    bool is_ready_ = false;
    std::string message_;  // the frames of one publish
    std::string waiting_;  // publishes that were asked for before the channel was ready
    Chain answers_;
    std::deque<Confirm> confirms_;  // from first_tag_ on
    uint64_t first_tag_ = 1;
    uint64_t delivery_tag_ = 0, missing_bytes_ = 0;  // of the delivery that is arriving
};

}  // namespace

std::unique_ptr<Session> make_amqp_session(AmqpRole role, std::string queue, uint16_t prefetch,
                                           uint64_t seed) {
    return std::make_unique<AmqpSession>(role, std::move(queue), prefetch, seed);
}

}  // namespace asterias::load
