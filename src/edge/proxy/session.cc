#include "edge/proxy/session.h"

namespace asterias::edge_proxy {
namespace {

constexpr Duration kShrinkAfter = milliseconds(100);

}  // namespace

Session::Session(ProxyParts& parts, uint64_t id, std::unique_ptr<port::Connection> connection,
                 const Listener& listener)
    : parts_(parts),
      id_(id),
      connection_(std::move(connection)),
      listener_(listener),
      passage_(parts, *this, Passage::client_of(connection_->peer(), listener)),
      timer_(parts.shard, [this] { on_time(); }) {
    ++parts_.clients;
    parts_.board.connections.add(1);
    connection_->start(*this);
    timer_.set(parts_.now() + parts_.options.idle_timeout);
}

Session::~Session() {
    --parts_.clients;
    parts_.board.connections.add(-1);
}

// Reading pauses only if more input is waiting, so that the session notices a disconnect.
port::Consumed Session::on_data(const Bytes& available) {
    size_t at = 0;
    while (at < available.size()) {
        const bool takes_body =
            (stage_ == Stage::Tunnel || (stage_ == Stage::Working && !http_.has_read_body())) &&
            !passage_.is_full();
        if (stage_ != Stage::Head && !takes_body) {
            if (http2_) return {at + http2_->on_data(available.suffix(at)).bytes, 0};
            if (stage_ != Stage::Ended) connection_->pause_reading(true);
            break;
        }
        if (!(takes_body ? read_body(available, at) : read_head(available, at))) break;
    }
    return {at, 0};
}

bool Session::read_head(const Bytes& input, size_t& at) {
    const bool was_in_head = http_.is_in_head();
    const auto text = http_.scan_head(input.view(), at, kHeadBytesMax);
    if (text && !*text) {
        if (http_.is_in_head() && !was_in_head)
            timer_.set(parts_.now() + parts_.options.request_timeout);
        return false;
    }
    is_shrunk_ = false;
    stage_ = Stage::Working;
    timer_.clear();
    if (const auto wrong = text ? passage_.read(http_, **text) : text.error()) {
        if (is_first_ && text && **text == http2::kPrefaceHead) {
            stage_ = Stage::Http2;
            http2_ = std::make_unique<Http2Session>(parts_, id_, *connection_, listener_);
            return true;
        }
        parts_.board.unrouted.add();
        reject(*wrong);
        return true;
    }
    is_first_ = false;
    // Without "100 Continue" for an empty body, botocore misreads the next response.
    if (http_.has_read_body()) http_.send_continue(connection_->out());
    passage_.begin();
    return true;
}

bool Session::read_body(const Bytes& input, size_t& at) {
    if (stage_ == Stage::Tunnel) {
        passage_.send(input.suffix(std::exchange(at, input.size())));
        return true;
    }
    const auto piece = http_.read_piece(input.view(), at);
    if (!piece) {
        reject(piece.error());
        return true;
    }
    if (!*piece) return false;
    passage_.send(input.slice(at - (*piece)->size(), (*piece)->size()));
    if (http_.has_read_body()) passage_.end_request();
    return true;
}

// Closes the connection after a malformed request, because the next request's start is unknown.
void Session::reject(const http::Refusal& refusal) {
    http_.close();
    if (http_.is_responding()) return break_off();
    passage_.refuse(bad_request(refusal));
}

void Session::read_on() {
    http_.send_continue(connection_->out());
    connection_->pause_reading(false);
}

void Session::begin_answer(std::string& head, int status, std::optional<uint64_t> length) {
    if (status != 101) return http_.begin_response(connection_->out(), head, status, length);
    stage_ = Stage::Tunnel;
    connection_->out().append(head.append("Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n"));
    http_.close();
    if (has_client_ended_) passage_.end_request();
    connection_->pause_reading(false);
}

bool Session::send_piece(const Bytes& piece) {
    if (piece.empty()) return true;
    Chain& out = connection_->out();
    if (stage_ == Stage::Tunnel)
        pass_on(out, piece);
    else if (!http_.sends_body())
        return true;
    else
        is_worth_sharing(piece) ? http_.send(out, piece) : http_.send(out, piece.view());
    if (connection_->unsent() <= kWindowBytes) return true;
    connection_->drain_to(kWindowBytes / 2);
    return false;
}

void Session::end_answer() {
    http_.end_response(connection_->out(), trailers_);
    if (!trailers_.empty()) std::string().swap(trailers_);
    stage_ = Stage::Sending;
    go_on();
}

// Closes the connection early. The client can tell from the framing that the body is incomplete.
void Session::break_off() {
    passage_.cancel();
    http_.close();
    stage_ = Stage::Sending;
    go_on();
}

// Waits for a slow client before closing, because a closed socket has only seconds to flush.
void Session::go_on() {
    const size_t mark = http_.closes() ? 0 : kWindowBytes / 2;
    last_unsent_ = connection_->unsent();
    if (last_unsent_ > mark) {
        connection_->drain_to(mark);
        return timer_.set(parts_.now() + parts_.options.idle_timeout);
    }
    passage_.release();
    if (http_.closes()) {
        connection_->close_after_flush();
        return end();
    }
    stage_ = Stage::Head;
    connection_->pause_reading(false);
    timer_.set(parts_.now() + kShrinkAfter);
}

void Session::on_drained() {
    if (http2_) return http2_->on_drained();
    if (stage_ == Stage::Sending) return go_on();
    if (stage_ != Stage::Working && stage_ != Stage::Tunnel) return;
    connection_->unsent() > kWindowBytes ? connection_->drain_to(kWindowBytes / 2)
                                         : passage_.resume();
}

// A client that has shut down only its sending side still receives its response.
void Session::on_end_of_stream() {
    if (http2_) return http2_->on_end_of_stream();
    has_client_ended_ = true;
    if (stage_ == Stage::Tunnel) return passage_.end_request();
    stage_ == Stage::Working && !http_.has_read_body() ? break_off() : finish();
}

void Session::finish() {
    if (http2_) return http2_->finish();
    http_.close();
    if (stage_ == Stage::Head || stage_ == Stage::Tunnel) break_off();
}

void Session::review() {
    if (http2_) return http2_->review();
    if (stage_ != Stage::Ended && !passage_.review()) end();
}

void Session::on_time() {
    if (stage_ == Stage::Sending) return connection_->unsent() < last_unsent_ ? go_on() : end();
    if (stage_ != Stage::Head) return;
    if (http_.is_in_head()) {
        stage_ = Stage::Working;
        return reject({408, "the head of the request did not arrive within http-request-timeout"});
    }
    if (std::exchange(is_shrunk_, true)) return finish();
    passage_.shrink();
    if (connection_->unsent() == 0) connection_->out().clear();
    timer_.set(parts_.now() + parts_.options.idle_timeout);
}

void Session::end() {
    if (std::exchange(stage_, Stage::Ended) == Stage::Ended) return;
    passage_.cancel();
    timer_.clear();
    parts_.dismiss(id_);
}

}  // namespace asterias::edge_proxy
