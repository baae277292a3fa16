#include "edge/mqtt/transport.h"

#include <algorithm>

#include "base/ascii.h"
#include "edge/shared/gateway.h"
#include "facet/lua/sha1.h"
#include "proto/websocket/websocket.h"

namespace asterias::edge_mqtt {
namespace {

constexpr std::array<std::string_view, 2> kSubprotocols{"mqtt", "mqttv3.1"};
// A client collects a whole frame, and libraries refuse frames of more than a megabyte or so.
constexpr size_t kFrameBytesMost = 256 * 1024;

}  // namespace

void Inflow::show() {
    if (!handler_ || is_paused_) return;
    const size_t bytes = rest_.size() + fresh_.size();
    const bool has_news = std::exchange(shows_again_, false) || !fresh_.empty();
    if (has_news && bytes >= std::max<size_t>(wanted_, 1)) {
        if (rest_.empty()) {
            rest_ = fresh_.take();
        } else if (!fresh_.empty()) {
            BytesBuilder all(bytes);
            all.append(rest_.view());
            all.append(fresh_.take().view());
            rest_ = all.take();
        }
        const port::Consumed consumed = handler_->on_data(rest_);
        wanted_ = consumed.wanted;
        rest_ = consumed.bytes == bytes ? Bytes() : rest_.suffix(consumed.bytes).compact();
    }
    if (handler_ && !is_paused_ && !shows_again_ && report_end_) std::exchange(report_end_, {})();
}

void Inflow::end(port::Callback report) {
    if (!std::exchange(has_ended_, true)) report_end_ = std::move(report);
    show();
}

void Inflow::pause(bool paused) {
    if (std::exchange(is_paused_, paused) == paused || paused) return;
    shows_again_ = true;
    shard_.post([self = anchor_.weak()] {
        if (self.get()) self.get()->show();
    });
}

struct Transport::Web {
    Web(Transport& owner, port::Shard& shard) : inflow(shard, *owner.handler_), anchor(owner) {}

    enum class Stage : uint8_t { Request, Open, Closed } stage = Stage::Request;
    http::HeadScanner scanner;
    websocket::FrameReader reader;
    Inflow inflow;
    Chain packets;  // written in this turn, and not yet in frames
    bool will_send = false, is_foreign = true;
    edge::Anchor<Transport> anchor;
};

Transport::Transport(MqttParts& parts, std::unique_ptr<port::Connection> socket,
                     std::function<void(const Fault&)> fail)
    : parts_(parts), socket_(std::move(socket)), fail_(std::move(fail)) {}

Transport::~Transport() = default;

void Transport::start(port::ConnectionHandler& handler) {
    handler_ = &handler;
    socket_->start(*this);
}

bool Transport::is_foreign_page() const { return web_ && web_->is_foreign; }

// --- input ---------------------------------------------------------------------------------------

port::Consumed Transport::on_data(const Bytes& available) {
    if (!std::exchange(has_begun_, true) && available.view().starts_with('G'))
        web_ = std::make_unique<Web>(*this, parts_.gateway.shard);
    if (!web_) return handler_->on_data(available);
    size_t at = web_->stage == Web::Stage::Request ? take_request(available.view()) : 0;
    if (web_->stage == Web::Stage::Open) take_frames(available.view(), at);
    return {web_->stage == Web::Stage::Closed ? available.size() : at};
}

size_t Transport::take_request(std::string_view input) {
    size_t at = 0;
    const auto head = web_->scanner.next(input, at, kOpeningBytesMax);
    if (head && !*head) return at;
    http::Message request;
    std::optional<http::Refusal> refusal =
        head ? http::parse_request(**head, request) : head.error();
    if (refusal && refusal->code == 431)
        refusal->why =
            "the request has too many or too long headers (mqtt-websocket-head-bytes-max)";
    const auto opening =
        refusal ? std::unexpected(*refusal) : websocket::read_opening(request, kSubprotocols);
    if (!opening) {
        socket_->out().append(websocket::response_to(opening.error()));
        fail_({Reason::ProtocolError, opening.error().why});
        return at;
    }
    const std::string digest = from_hex(lua::sha1_hex(opening->challenge)).value();
    socket_->out().append(websocket::response_to(*opening, digest));
    web_->is_foreign = websocket::is_from_foreign_page(request, parts_.origins);
    web_->stage = Web::Stage::Open;
    return at;
}

void Transport::take_frames(std::string_view input, size_t& at) {
    at += web_->reader.read(input.substr(at), web_->inflow.fresh());
    // The Pong for a client that does not read waits until packets follow.
    if (socket_->unsent() <= kSmallBytes) send_frames();
    const std::optional<websocket::End>& end = web_->reader.end();
    if (!end) return web_->inflow.show();
    if (end->status == websocket::Status::Normal) return on_end_of_stream();
    web_->inflow.end([this, why = end->why] { fail_({Reason::ProtocolError, why}); });
}

void Transport::on_end_of_stream() {
    if (!web_) return handler_->on_end_of_stream();
    web_->inflow.end([this] { handler_->on_end_of_stream(); });
}

void Transport::on_closed(const Error& why) {
    if (web_) web_->inflow.stop();
    handler_->on_closed(why);
}

void Transport::pause_reading(bool paused) {
    if (web_) web_->inflow.pause(paused);
    socket_->pause_reading(paused);
}

// --- output --------------------------------------------------------------------------------------

Chain& Transport::out() {
    if (!web_) return socket_->out();
    if (!std::exchange(web_->will_send, true))
        parts_.gateway.shard.post([self = web_->anchor.weak()] {
            if (!self.get()) return;
            self.get()->web_->will_send = false;
            self.get()->send_frames();
        });
    return web_->packets;
}

void Transport::send_frames() {
    using websocket::Opcode;
    if (web_->stage != Web::Stage::Open) return web_->packets.clear();
    if (const auto ping = web_->reader.take_ping())
        socket_->out().append(websocket::header_of(Opcode::Pong, ping->size()) + *ping);
    if (web_->packets.empty()) return;
    const Bytes all = web_->packets.flatten();
    web_->packets = Chain();  // an idle client keeps no buffer
    for (size_t at = 0; at < all.size(); at += kFrameBytesMost) {
        const Bytes payload = all.slice(at, std::min(kFrameBytesMost, all.size() - at));
        socket_->out().append(websocket::header_of(Opcode::Binary, payload.size()));
        socket_->out().append(payload);
    }
}

size_t Transport::unsent() const { return socket_->unsent() + (web_ ? web_->packets.size() : 0); }

void Transport::drain_to(size_t bytes) {
    if (web_) send_frames();
    socket_->drain_to(bytes);
}

void Transport::close_after_flush() {
    if (web_) {
        send_frames();
        web_->inflow.stop();
        if (std::exchange(web_->stage, Web::Stage::Closed) == Web::Stage::Open)
            socket_->out().append(
                websocket::close_frame(web_->reader.end().value_or(websocket::End()).status));
    }
    socket_->close_after_flush();
}

}  // namespace asterias::edge_mqtt
