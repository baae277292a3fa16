#include "service/agent/encryption.h"

#include <algorithm>

#include "core/swim/swim.h"
#include "wire/members.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::agent {
namespace {

constexpr std::string_view kDatagramFormat = "\x01";
constexpr size_t kNumbersKept = 15;  // a datagram that more have overtaken is lost

constexpr Duration kHandshakeTime = seconds(5);
constexpr size_t kUnprovenMax = 256, kHelloBytesMax = 256, kLengthBytes = 4;

struct Hello {
    uint64_t nonce = 0, recipient = 0;  // a life
    NodeId sender;
    Channel channel{};
    WIRE_FIELDS(nonce, recipient, sender, channel)
};

}  // namespace

Bytes Envelopes::seal(uint64_t recipient, Channel channel, std::string_view payload) {
    CHECK(payload.size() <= kPayloadBytesMax, "a part keeps the bound of a datagram");
    wire::Writer text;
    text.u64(self_.id.value).u64(self_.life).u64(recipient).varint(++last_number_);
    text.u8(std::to_underlying(channel)).raw(payload);
    const Bytes sealed = cipher_.seal(text.view(), kDatagramFormat);
    return wire::Writer(1 + sealed.size()).raw(kDatagramFormat).raw(sealed.view()).take();
}

Result<Envelopes::Opened> Envelopes::open(std::string_view datagram) {
    if (!datagram.starts_with(kDatagramFormat))
        return fail(Errc::Unsupported, "it is from another program or a later version");
    wire::Reader in(cipher_.open(datagram.substr(1), kDatagramFormat).value_or(Bytes()));
    const NodeId sender(in.u64());
    const uint64_t life = in.u64(), recipient = in.u64(), number = in.varint();
    const auto channel = static_cast<Channel>(in.u8());
    if (!in.ok()) return fail(Errc::Corrupt, "no key of this agent opens it (--key-file)");
    const bool is_mine = channel == Channel::Members
                             ? sender != self_.id && (recipient == 0 || recipient == self_.id.value)
                             : recipient == self_.life;
    if (!is_mine || !is_new(life, number)) return fail(Errc::AlreadyExists, "it is old");
    return Opened{sender, life, channel, in.raw(in.remaining())};
}

bool Envelopes::is_new(uint64_t life, uint64_t number) {
    std::vector<uint64_t>& latest = latest_[life];
    if (latest.empty()) lives_.push_back(life);
    const auto place = std::ranges::lower_bound(latest, number);
    const bool is_full = latest.size() == kNumbersKept;
    if ((place != latest.end() && *place == number) || (is_full && place == latest.begin()))
        return false;
    latest.insert(place, number);
    if (is_full) latest.erase(latest.begin());
    if (lives_.size() > swim::kRosterSizeMax) {
        latest_.erase(lives_.front());
        lives_.pop_front();
    }
    return true;
}

// The caller sends a Hello, the other side answers with one, and the caller sends an empty frame.
class Streams::Sealed final : public Stream, private port::ConnectionHandler {
public:
    // With a Hello, this side is the caller.
    Sealed(Streams& owner, std::optional<Hello> hello)
        : owner_(owner), is_caller_(hello.has_value()), hello_(hello.value_or(Hello{})) {
        end_after(kHandshakeTime, {Errc::Timeout, "the member has not answered in time"});
    }
    ~Sealed() override { owner_.shard_.timers().cancel(timer_); }

    std::weak_ptr<Sealed*> weak() const { return anchor_; }
    void end_after(Duration delay, Error why) {
        port::Timers& timers = owner_.shard_.timers();
        timers.cancel(timer_);
        timer_ = timers.after(delay, [this, why = std::move(why)] { on_closed(why); });
    }
    void connected(std::unique_ptr<port::Connection> connection) {
        if (end_) return;
        connection_ = std::move(connection);
        connection_->start(*this);
        if (is_caller_) say_hello();
    }

    void start(StreamHandler& handler) override {
        handler_ = &handler;
        if (end_) end_after({}, *end_);
        pause_reading(is_paused_);
    }
    void send(std::string_view frame) override {
        CHECK(frame.size() <= kFrameBytesMax, "a part keeps the bound of a frame");
        if (end_) return;
        if (is_proven_) return write(frame);
        early_bytes_ += early_.emplace_back(frame).size();
    }
    size_t unsent() const override {
        return early_bytes_ + (connection_ ? connection_->unsent() : 0);
    }
    void pause_reading(bool paused) override {
        is_paused_ = paused;
        if (connection_) connection_->pause_reading(!reads());
    }

private:
    bool reads() const { return !is_proven_ || (handler_ && !is_paused_); }
    Bytes context(bool is_of_caller, uint64_t place) const {
        wire::Writer out;
        return out.raw("stream 1")
            .u64(nonces_[0])
            .u64(nonces_[1])
            .u8(is_of_caller)
            .u64(place)
            .take();
    }
    void write(std::string_view frame) {
        const Bytes sealed = owner_.cipher_.seal(frame, context(is_caller_, sent_++).view());
        connection_->out().append(wire::Writer().u32(static_cast<uint32_t>(sealed.size())).view());
        connection_->out().append(sealed);
    }
    void say_hello() {
        hello_.nonce = owner_.shard_.entropy().next();
        write(members::encode(hello_).view());
        nonces_[is_caller_] = hello_.nonce;
    }

    port::Consumed on_data(const Bytes& available) override {
        const auto alive = weak();
        size_t at = 0;
        while (!alive.expired() && !end_ && reads() && available.size() - at >= kLengthBytes) {
            const size_t length = wire::Reader(available.suffix(at)).u32();
            std::optional<Bytes> frame;
            if (length <= (is_proven_ ? kFrameBytesMax : kHelloBytesMax) + port::kSealBytes) {
                if (available.size() - at < kLengthBytes + length)
                    return {at, kLengthBytes + length};
                frame = owner_.cipher_.open(available.view().substr(at + kLengthBytes, length),
                                            context(!is_caller_, received_++).view());
                at += kLengthBytes + length;
            }
            if (!frame)
                on_closed({Errc::Corrupt, "no key of this agent opens what the member has sent"});
            else if (is_proven_)
                handler_->on_frame(std::move(*frame));
            else
                shake_hands(*frame);
        }
        return {at, 0};
    }

    void shake_hands(const Bytes& frame) {
        if (received_ == 1) {
            hello_ = members::decode<Hello>(frame).value_or(Hello{});
            nonces_[!is_caller_] = hello_.nonce;
            if (!is_caller_)
                return hello_.recipient == owner_.self_.life ? say_hello() : on_end_of_stream();
        }
        is_proven_ = true;
        owner_.shard_.timers().cancel(timer_);
        pause_reading(is_paused_);
        if (!is_caller_) return owner_.arrived_(hello_.sender, hello_.channel, release());
        write("");
        early_bytes_ = 0;
        for (const std::string& early : std::exchange(early_, {}))
            write(early);
    }

    // Takes this stream out of the unproven ones.
    std::unique_ptr<Sealed> release() {
        const auto at = std::ranges::find(owner_.unproven_, this, &std::unique_ptr<Sealed>::get);
        auto self = std::move(*at);
        owner_.unproven_.erase(at);
        return self;
    }

    void on_end_of_stream() override { on_closed({Errc::Closed, "the member has hung up"}); }
    void on_closed(const Error& why) override {
        if (!is_caller_ && !is_proven_) return release().reset();
        end_ = why;
        connection_.reset();
        if (handler_) std::exchange(handler_, nullptr)->on_closed(Error(*end_));
    }
    void on_drained() override {
        if (handler_) handler_->on_drained();
    }

    Streams& owner_;
    const bool is_caller_;
    Hello hello_;
    std::unique_ptr<port::Connection> connection_;
    StreamHandler* handler_ = nullptr;
    uint64_t nonces_[2] = {}, sent_ = 0, received_ = 0;
    bool is_proven_ = false, is_paused_ = false;
    std::optional<Error> end_;
    std::vector<std::string> early_;  // frames that wait for the handshake
    size_t early_bytes_ = 0;
    port::TimerId timer_;
    const std::shared_ptr<Sealed*> anchor_ = std::make_shared<Sealed*>(this);
};

Streams::Streams(port::Shard& shard, port::Cipher& cipher, const Member& self, Arrived arrived)
    : shard_(shard), cipher_(cipher), self_(self), arrived_(std::move(arrived)), scope_(shard) {}

Streams::~Streams() = default;

std::unique_ptr<Stream> Streams::open(const Member* to, Channel channel) {
    auto stream = std::make_unique<Sealed>(*this, Hello{0, to ? to->life : 0, self_.id, channel});
    if (to && !scope_.stop_requested())
        scope_.spawn("agent.dial", dial(to->address, stream->weak()));
    else
        stream->end_after({}, {Errc::Unavailable, "the member is not known"});
    return stream;
}

port::Task<> Streams::dial(port::Address address, std::weak_ptr<Sealed*> stream) {
    auto connection = co_await shard_.net().connect_plain(std::move(address), kHandshakeTime);
    const auto waiting = stream.lock();
    if (!waiting) co_return;
    if (connection)
        (*waiting)->connected(std::move(*connection));
    else
        (*waiting)->end_after({}, connection.error());
}

void Streams::accept(std::unique_ptr<port::Connection> connection) {
    if (scope_.stop_requested()) return;
    if (unproven_.size() == kUnprovenMax) unproven_.pop_front();
    unproven_.push_back(std::make_unique<Sealed>(*this, std::nullopt));
    unproven_.back()->connected(std::move(connection));
}

port::Task<> Streams::close() {
    unproven_.clear();
    scope_.request_stop();
    co_await scope_.close();
}

}  // namespace asterias::agent
