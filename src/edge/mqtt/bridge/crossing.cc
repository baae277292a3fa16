#include "edge/mqtt/bridge/crossing.h"

#include "base/text.h"
#include "edge/shared/gateway.h"

namespace asterias::edge_mqtt {
namespace {

using mqtt::Retained;

constexpr Duration kBridgeDialTime = seconds(5);
constexpr uint32_t kTicksOfSecond = 2, kStartTicksMost = 20 * kTicksOfSecond;
// A broker before version 5 does not tell its limit. Mosquitto drops what exceeds this default.
constexpr uint16_t kInFlightOfVersion3 = 20;
constexpr size_t kTroubleBytesMost = 512;

mqtt::Side other_than(mqtt::Side side) {
    return side == mqtt::Side::Local ? mqtt::Side::Remote : mqtt::Side::Local;
}

std::string name_of_side(mqtt::Side side) {
    return side == mqtt::Side::Local ? "this cluster" : "the other broker";
}

// A message that is refused for such a reason may be accepted later.
bool is_passing(Reason reason) {
    return reason == Reason::QuotaExceeded || reason == Reason::Busy ||
           reason == Reason::Unavailable || reason == Reason::TakenOver;
}

mqtt::Message state_message(const mqtt::Bridge& bridge, std::string_view state) {
    return {.topic = Bytes::copy(bridge.state_topic()),
            .payload = Bytes::copy(state),
            .qos = 1,
            .retain = bridge.sends_retain};
}

}  // namespace

class Inlet::Pipe final : public port::Connection {
public:
    Pipe(port::Shard& shard, Owner& owner) : shard_(shard), owner_(owner) {}

    void start(port::ConnectionHandler& handler) override {
        handler_ = &handler;
        inflow_.emplace(shard_, handler);
    }
    Chain& out() override {
        pass_on_later();
        return out_;
    }
    size_t unsent() const override { return out_.size() + owner_.unsent_to_remote(); }
    void pause_reading(bool paused) override {
        inflow_->pause(paused);
        owner_.on_local_pause(paused);
    }
    void drain_to(size_t bytes) override { owner_.drain_remote_to(bytes); }
    void end_output() override { close_after_flush(); }
    void close_after_flush() override {
        is_closed_ = true;
        inflow_->stop();
        pass_on_later();
    }
    const port::PeerIdentity& peer() const override { return peer_; }

    void receive(const Bytes& packets) {
        if (is_closed_) return;
        inflow_->fresh().append(packets.view());
        inflow_->show();
    }
    void receive_end() {
        inflow_->end([this] { handler_->on_end_of_stream(); });
    }

private:
    void pass_on_later() {
        if (std::exchange(will_pass_on_, true)) return;
        shard_.post([self = anchor_.weak()] {
            if (self.get()) self.get()->pass_on();
        });
    }
    void pass_on() {
        will_pass_on_ = false;
        const bool is_last = is_closed_;
        const Bytes packets = out_.flatten();
        out_.clear();
        owner_.on_local_packets(packets);
        if (is_last) owner_.on_local_end();
    }

    port::Shard& shard_;
    Owner& owner_;
    const port::PeerIdentity peer_{.name = "a bridge", .address = "a bridge"};
    port::ConnectionHandler* handler_ = nullptr;
    std::optional<Inflow> inflow_;
    Chain out_;
    bool will_pass_on_ = false, is_closed_ = false;
    edge::Anchor<Pipe> anchor_{*this};
};

Inlet::Inlet(MqttParts& parts, Owner& owner, const mqtt::StoredBridge& stored) {
    auto pipe = std::make_unique<Pipe>(parts.gateway.shard, owner);
    pipe_ = pipe.get();
    connection_.emplace(parts, std::move(pipe), [] {});
    connection_->terms = {.version = mqtt::Version::V5, .receive_max = 0, .is_bridge = true};
    const bool is_clean = stored.bridge.is_clean_here;
    connection_->admit({.client = mqtt::client_of_bridge(stored.bridge.name),
                        .is_clean = is_clean,
                        .expiry_s = is_clean ? 0 : mqtt::kNeverExpires},
                       edge::User{mqtt::user_of_bridge(stored.serial)});
}

void Inlet::open(uint16_t in_flight_max) {
    connection_->terms.receive_max = in_flight_max;
    tick();
}

void Inlet::send(const Bytes& packets) { pipe_->receive(packets); }

void Inlet::end() { pipe_->receive_end(); }

Crossing::Crossing(Plan plan)
    : plan_(std::move(plan)),
      local_terms_{.version = mqtt::Version::V5, .packet_bytes_max = mqtt::kPacketBytesMax},
      remote_terms_{.version = bridge_.version, .is_bridge = bridge_.tries_private} {
    if (plan_.is_farewell)
        begin_dial();
    else
        inlet_.emplace(plan_.parts, static_cast<Owner&>(*this), plan_.stored);
}

// --- the beginning and the end -------------------------------------------------------------------

void Crossing::begin_dial() {
    stage_ = Stage::Dialing;
    silent_ticks_ = 0;
    plan_.scope.spawn("mqtt.bridge", dial(anchor_.weak(), plan_.parts.gateway.shard.net(),
                                          {plan_.broker.host, plan_.broker.port}));
}

port::Task<> Crossing::dial(edge::Weak<Crossing> weak, port::Net& net, port::Address address) {
    const auto is_wanted = [&weak] { return weak.get() && !weak.get()->has_ended(); };
    const mqtt::BridgeFiles files = weak.get()->bridge_.files;
    const port::ServerTrust trust{.name = address.host,
                                  .authorities = files.authorities,
                                  .own_certificates = files.certificate,
                                  .own_key = files.key};
    const bool has_tls = weak.get()->bridge_.has_tls;
    const auto found = co_await net.look_up(address, kBridgeDialTime);
    std::string trouble = found ? "the name has no address" : found.error().context;
    for (size_t i = 0; found && i < found->size() && is_wanted(); ++i) {
        auto attempt = has_tls ? net.connect_tls((*found)[i], trust, kBridgeDialTime)
                               : net.connect_plain((*found)[i], kBridgeDialTime);
        auto socket = co_await std::move(attempt);
        if (!is_wanted()) co_return;
        if (socket) co_return weak.get()->greet(std::move(*socket));
        trouble = socket.error().context;
    }
    if (is_wanted()) weak.get()->end(trouble);
}

void Crossing::greet(std::unique_ptr<port::Connection> socket) {
    stage_ = Stage::Greeting;
    silent_ticks_ = 0;
    socket_ = std::move(socket);
    socket_->start(*this);
    const bool is_clean = bridge_.is_clean || plan_.is_farewell;
    mqtt::Connect connect{.client = bridge_.client,
                          .is_clean = is_clean,
                          .keep_alive_s = bridge_.keep_alive_s,
                          .expiry_s = is_clean ? 0 : mqtt::kNeverExpires,
                          .user = bridge_.user,
                          .password = bridge_.password};
    if (bridge_.notifies_remote && !plan_.is_farewell) connect.will = state_message(bridge_, "0");
    socket_->out().append(mqtt::connect_packet(connect, remote_terms_));
}

void Crossing::on_remote_connack(const mqtt::Verdict& verdict) {
    welcome_ = verdict;
    remote_terms_.packet_bytes_max = verdict.packet_bytes_max;
    // All packet ids belong to the local session, so the state travels with QoS 0.
    if (bridge_.notifies_remote)
        replies_to(Side::Remote)
            .publish(state_message(bridge_, plan_.is_farewell ? "" : "1"),
                     {.retain = bridge_.sends_retain && verdict.takes_retain});
    if (plan_.is_farewell) {
        socket_->out().append(mqtt::kDisconnectPacket);
        return end("");
    }
    for (const mqtt::BridgedTopic& topic : bridge_.topics)
        if (topic.leaves(Side::Local) && topic.qos > verdict.qos_max)
            return end("the other broker takes at most QoS " + std::to_string(verdict.qos_max) +
                       ", and the bridge has the topic " + topic.describe());
    stage_ = Stage::Subscribing;
    const mqtt::Subscribe subscribe{
        1, bridge_.filters(Side::Remote, state_.has_begun ? Retained::IfNew : Retained::Always)};
    if (subscribe.filters.empty()) return subscribe_here();
    socket_->out().append(mqtt::subscribe_packet(subscribe, remote_terms_));
}

// A broker that has lost the session has probably lost its retained messages, too. Version 3.1
// does not tell whether it has.
void Crossing::subscribe_here() {
    stage_ = Stage::Open;
    const bool is_known = state_.has_begun && welcome_.has_session;
    const mqtt::Subscribe subscribe{
        1, bridge_.filters(Side::Local, is_known ? Retained::IfNew : Retained::Always)};
    open_inlet();
    if (subscribe.filters.empty()) return take_verdict(Side::Local, Type::SubAck, {});
    for_cluster_.append(mqtt::subscribe_packet(subscribe, local_terms_));
}

// A refused message travels alone, or smaller ones would overtake it again at each attempt.
void Crossing::open_inlet() {
    const uint16_t usual = remote_terms_.is_v5() ? welcome_.receive_max : kInFlightOfVersion3;
    inlet_->open(plan_.was_refused ? uint16_t{1} : usual);
}

void Crossing::take_verdict(Side from, Type type, const mqtt::Verdict& verdict) {
    const auto refusal = std::ranges::find_if(verdict.reasons, mqtt::is_failure);
    if (refusal != verdict.reasons.end() || type == Type::Disconnect) {
        const Reason reason = type == Type::Disconnect ? verdict.reasons[0] : *refusal;
        // Only Mosquitto and its like know the mark of a bridge.
        if (reason == Reason::BadVersion) plan_.stored.bridge.tries_private = false;
        return end(name_of_side(from) +
                   (type == Type::ConnAck  ? " refused the connection: "
                    : type == Type::SubAck ? " refused a subscription: "
                                           : " closed the connection: ") +
                   (verdict.why.empty() ? mqtt::describe(reason) : verdict.why));
    }
    if (from == Side::Remote) {
        if (type == Type::ConnAck) return on_remote_connack(verdict);
        if (stage_ == Stage::Subscribing) subscribe_here();
    } else if (type == Type::ConnAck) {
        begin_dial();
    } else {
        state_.is_connected = state_.has_begun = true;
        state_.trouble.clear();
        plan_.changed();
    }
}

void Crossing::end(const std::string& why) {
    if (std::exchange(stage_, Stage::Ended) == Stage::Ended) return;
    if (socket_) socket_->close_after_flush();
    send_to_cluster();
    if (inlet_) inlet_->end();
    state_.is_connected = false;
    state_.trouble = without_controls(why.substr(0, kTroubleBytesMost));
    plan_.changed();
}

void Crossing::on_local_end() { end("this cluster closed the connection"); }

void Crossing::on_end_of_stream() {
    end(stage_ == Stage::Greeting
            ? "the other broker closed the connection without a CONNACK; check whether its port "
              "needs TLS, and which version of MQTT it speaks"
            : "the other broker closed the connection; its log may have the reason");
}

void Crossing::tick() {
    if (inlet_) inlet_->tick();
    if (has_ended()) return;
    silent_ticks_ = is_paused_ ? 0 : silent_ticks_ + 1;
    if (stage_ != Stage::Open && silent_ticks_ > kStartTicksMost)
        return end(name_of_side(stage_ == Stage::Resuming ? Side::Local : Side::Remote) +
                   " has not answered for 20 s");
    if (stage_ < Stage::Subscribing) return;
    const uint16_t wanted_s = welcome_.keep_alive_s.value_or(0);
    const uint32_t period = kTicksOfSecond * (wanted_s > 0 ? wanted_s : bridge_.keep_alive_s);
    if (silent_ticks_ > period + period / 2)
        return end("the other broker has not answered within the keep-alive time");
    if (++ticks_since_ping_ < period / 2) return;
    ticks_since_ping_ = 0;
    socket_->out().append(mqtt::kPingPacket);
}

// --- back-pressure -------------------------------------------------------------------------------

void Crossing::on_local_pause(bool paused) {
    is_paused_ = paused && socket_;
    if (socket_ && !has_ended()) socket_->pause_reading(paused);
}

void Crossing::drain_remote_to(size_t bytes) {
    if (socket_ && !has_ended()) socket_->drain_to(bytes);
}

void Crossing::on_drained() {
    if (inlet_) inlet_->tick();
}

// --- packets -------------------------------------------------------------------------------------

port::Consumed Crossing::on_data(const Bytes& available) {
    silent_ticks_ = 0;
    if (stage_ == Stage::Greeting && available[0] != std::to_underlying(Type::ConnAck) << 4)
        end("the first answer is no CONNACK; check the port, and whether it needs TLS");
    if (socket_->unsent() > 2 * kUnreadBytesMax)
        end("the other broker reads too slowly (mqtt-unread-bytes-max)");
    const size_t skipped = std::min(skipped_bytes_, available.size());
    skipped_bytes_ -= skipped;
    const port::Consumed taken = take_packets(Side::Remote, available.suffix(skipped));
    return {skipped + taken.bytes, taken.wanted};
}

void Crossing::on_local_packets(const Bytes& packets) { take_packets(Side::Local, packets); }

port::Consumed Crossing::take_packets(Side from, const Bytes& input) {
    port::Consumed taken;
    while (taken.bytes < input.size() && !has_ended()) {
        const auto frame = mqtt::read_frame(input, taken.bytes, false);
        if (frame && !frame->is_whole) {
            taken.wanted = frame->bytes;
            break;
        }
        const Checked<> done = frame ? take(from, *frame) : std::unexpected(frame.error());
        if (done) {
            taken.bytes += frame->bytes;
            continue;
        }
        // One message that breaks a limit of this cluster must not stop the bridge for good.
        const Bytes rest = input.suffix(taken.bytes);
        if (rest[0] >> 4 != std::to_underlying(Type::Publish) ||
            (!frame && frame.error().reason != Reason::TooLarge)) {
            end(name_of_side(from) + " sent a bad packet: " + std::string(done.error().why));
            break;
        }
        const auto outline = mqtt::outline_of_publish(frame ? rest.slice(0, frame->bytes) : rest);
        if (!outline && frame) end(name_of_side(from) + " sent a PUBLISH with a wrong length");
        if (!outline) break;
        drop(from, outline->qos, outline->id, done.error().why);
        taken.bytes += std::min(outline->bytes, rest.size());
        if (outline->bytes > rest.size()) skipped_bytes_ = outline->bytes - rest.size();
    }
    send_to_cluster();
    return taken;
}

Checked<> Crossing::take(Side from, const mqtt::Frame& frame) {
    const mqtt::Terms& terms = from == Side::Local ? local_terms_ : remote_terms_;
    const Stage awaits_connack = from == Side::Local ? Stage::Resuming : Stage::Greeting;
    if (frame.type == Type::Publish) {
        // Until then, only messages of QoS 0 arrive, and they have no way to go.
        if (from == Side::Remote || stage_ >= Stage::Subscribing)
            pass_message(from, TRY(mqtt::read_publish(frame, terms)));
    } else if (frame.type >= Type::PubAck && frame.type <= Type::PubComp) {
        pass_ack(from, frame.type, TRY(mqtt::read_ack(frame, terms)));
    } else if (frame.type == Type::SubAck || frame.type == Type::Disconnect ||
               (frame.type == Type::ConnAck && stage_ == awaits_connack)) {
        take_verdict(from, frame.type, TRY(mqtt::read_verdict(frame, terms)));
    } else if (frame.type != Type::PingResp) {
        return fault(Reason::ProtocolError, "a server may not send this packet");
    }
    return {};
}

void Crossing::pass_message(Side from, mqtt::Publish publish) {
    mqtt::Message& message = publish.message;
    const auto topic = bridge_.mapped(from, message.topic.view());
    if (!topic) return drop(from, message.qos, publish.id, "no topic of the bridge maps it");
    message.topic = Bytes::copy(*topic);
    const bool comes_in = from == Side::Remote;
    // A broker that has lost its session uses packet ids again, which it has never released. The
    // local session would take a new message with such an id for a repeated one.
    if (comes_in && message.qos == 2 && !publish.is_duplicate &&
        own_releases_.insert(publish.id).second)
        replies_to(Side::Local).ack(Type::PubRel, publish.id);
    const bool retains =
        message.retain && (comes_in || (bridge_.sends_retain && welcome_.takes_retain));
    if (!replies_to(other_than(from))
             .publish(message, {message.qos, retains}, publish.id, publish.is_duplicate))
        return drop(from, message.qos, publish.id,
                    "it is too large for " + name_of_side(other_than(from)));
    ++(comes_in ? state_.received : state_.sent);
    (comes_in ? plan_.metrics.received : plan_.metrics.sent).add();
}

void Crossing::pass_ack(Side from, Type type, const mqtt::Ack& ack) {
    if (from == Side::Local && type == Type::PubComp && own_releases_.erase(ack.id)) return;
    const bool is_refusal = type <= Type::PubRec && mqtt::is_failure(ack.reason);
    const bool will_repeat = is_refusal && is_passing(ack.reason);
    if (from == Side::Remote && type <= Type::PubRec && stage_ == Stage::Open &&
        std::exchange(plan_.was_refused, will_repeat) && !will_repeat)
        open_inlet();
    if (will_repeat)
        return end(name_of_side(from) + " takes no messages now: " + mqtt::describe(ack.reason));
    if (is_refusal)
        count_drop(other_than(from),
                   name_of_side(from) + " refused it: " + mqtt::describe(ack.reason));
    replies_to(other_than(from))
        .ack(type, ack.id, is_refusal ? Fault{Reason::Unspecified} : Fault());
}

// Before version 5 a PUBREL follows, which the other side answers although it lacks the message.
void Crossing::drop(Side from, uint8_t qos, uint16_t id, std::string_view why) {
    count_drop(from, why);
    if (qos > 0)
        replies_to(from).ack(qos == 1 ? Type::PubAck : Type::PubRec, id, {Reason::Unspecified});
}

void Crossing::count_drop(Side from, std::string_view why) {
    plan_.metrics.dropped.add();
    ++state_.dropped;
    state_.last_drop = "a message from " + name_of_side(from) + ": " + std::string(why);
}

// Requires: for the other broker, the crossing has its socket and has not ended.
mqtt::Replies Crossing::replies_to(Side side) {
    if (side == Side::Local) return {for_cluster_, local_terms_};
    return {socket_->out(), remote_terms_};
}

void Crossing::send_to_cluster() {
    if (for_cluster_.empty() || !inlet_) return;
    const Bytes packets = for_cluster_.flatten();
    for_cluster_.clear();
    inlet_->send(packets);
}

}  // namespace asterias::edge_mqtt
