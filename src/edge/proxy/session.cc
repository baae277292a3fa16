#include "edge/proxy/session.h"

#include "edge/proxy/heads.h"

namespace asterias::edge_proxy {
namespace {

constexpr Duration kShrinkAfter = milliseconds(100);

}  // namespace

Session::Session(Parts& parts, uint64_t id, std::unique_ptr<port::Connection> connection,
                 bool is_encrypted)
    : parts_(parts),
      id_(id),
      connection_(std::move(connection)),
      passage_(parts, *this, {connection_->peer(), address_of(connection_->peer()), is_encrypted}),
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

// Reading pauses only when further bytes wait, so that the session learns when its client goes.
port::Consumed Session::on_data(const Bytes& available) {
    size_t at = 0;
    while (at < available.size()) {
        const bool takes_body =
            (stage_ == Stage::Tunnel || (stage_ == Stage::Working && !body_.is_done())) &&
            !passage_.exchange.is_full();
        if (stage_ != Stage::Head && !takes_body) {
            if (stage_ != Stage::Ended) connection_->pause_reading(true);
            break;
        }
        if (!(takes_body ? read_body(available, at) : read_head(available, at))) break;
    }
    return {at, 0};
}

bool Session::read_head(const Bytes& input, size_t& at) {
    const auto text = scanner_.next(input.view(), at, kHeadBytesMax);
    if (text && !*text) {
        if (at < input.size() && !std::exchange(is_in_head_, true))
            timer_.set(parts_.now() + parts_.options.request_timeout);
        return false;
    }
    is_in_head_ = is_shrunk_ = false;
    stage_ = Stage::Working;
    timer_.clear();
    if (const auto wrong = text ? passage_.read(**text) : text.error()) {
        parts_.board.unrouted.add();
        reject(*wrong);
        return true;
    }
    const http::Message& request = passage_.request();
    body_ = {request.chunked, request.length.value_or(0)};
    is_old_ = request.old_version;
    is_closing_ = is_closing_ || !request.keep_alive;
    expects_continue_ = !body_.is_done() && !is_old_ && request.header("expect");
    passage_.begin();
    return true;
}

bool Session::read_body(const Bytes& input, size_t& at) {
    if (stage_ == Stage::Tunnel) {
        passage_.exchange.send(input.suffix(std::exchange(at, input.size())));
        return true;
    }
    const auto piece = body_.next(input.view(), at);
    if (!piece) {
        reject(piece.error());
        return true;
    }
    if (!*piece) return false;
    passage_.exchange.send(input.slice(at - (*piece)->size(), (*piece)->size()));
    if (body_.is_done()) passage_.exchange.end_request();
    return true;
}

// The start of the next request is unknown.
void Session::reject(const http::Refusal& refusal) {
    is_closing_ = true;
    if (is_answering_) return break_off();
    const std::string_view why =
        refusal.code == 431
            ? "the head is longer than proxy-head-bytes-max, or has too many headers "
              "(http-headers-max)"
            : refusal.why;
    passage_.refuse({refusal.code, "bad-request", std::string("ERR ").append(why)});
}

void Session::read_on() {
    if (std::exchange(expects_continue_, false) && !is_answering_)
        connection_->out().append("HTTP/1.1 100 Continue\r\n\r\n");
    connection_->pause_reading(false);
}

void Session::begin_answer(Answer answer) {
    std::string& head = answer.head;
    is_answering_ = true;
    if (answer.status == 101) {
        stage_ = Stage::Tunnel;
        connection_->out().append(
            std::string_view(head.append("Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n")));
        is_closing_ = true;
        if (has_client_ended_) passage_.exchange.end_request();
        return connection_->pause_reading(false);
    }
    const bool is_unframed = answer.has_body && !answer.length;
    is_chunking_ = is_unframed && !is_old_;
    is_closing_ = is_closing_ || !body_.is_done() || (is_unframed && is_old_);
    if (answer.length) {
        head += "Content-Length: ";
        put_number(head, *answer.length);
        head += "\r\n";
    }
    if (is_chunking_) head += "Transfer-Encoding: chunked\r\n";
    head += is_closing_ ? "Connection: close\r\n\r\n"
            : is_old_   ? "Connection: keep-alive\r\n\r\n"
                        : "\r\n";
    connection_->out().append(std::string_view(head));
}

bool Session::send_piece(const Bytes& piece) {
    if (piece.empty()) return true;
    Chain& out = connection_->out();
    if (is_chunking_) {
        parts_.buffer.clear();
        put_number(parts_.buffer, piece.size(), 16);
        out.append(std::string_view(parts_.buffer.append("\r\n")));
    }
    pass_on(out, piece);
    if (is_chunking_) out.append("\r\n");
    if (connection_->unsent() <= kWindowBytes) return true;
    connection_->drain_to(kWindowBytes / 2);
    return false;
}

void Session::end_answer() {
    if (std::exchange(is_chunking_, false)) connection_->out().append("0\r\n\r\n");
    is_answering_ = false;
    stage_ = Stage::Sending;
    go_on();
}

// The client sees that the body is shorter than its framing says.
void Session::break_off() {
    passage_.cancel();
    is_closing_ = true;
    stage_ = Stage::Sending;
    go_on();
}

// The runtime gives a closed connection only seconds, so a slow client has to read all before.
void Session::go_on() {
    const size_t mark = is_closing_ ? 0 : kWindowBytes / 2;
    last_unsent_ = connection_->unsent();
    if (last_unsent_ > mark) {
        connection_->drain_to(mark);
        return timer_.set(parts_.now() + parts_.options.idle_timeout);
    }
    passage_.release();
    if (is_closing_) {
        connection_->close_after_flush();
        return end();
    }
    stage_ = Stage::Head;
    connection_->pause_reading(false);
    timer_.set(parts_.now() + kShrinkAfter);
}

void Session::on_drained() {
    if (stage_ == Stage::Sending) return go_on();
    if (stage_ != Stage::Working && stage_ != Stage::Tunnel) return;
    connection_->unsent() > kWindowBytes ? connection_->drain_to(kWindowBytes / 2)
                                         : passage_.resume();
}

// A client that has closed its half still receives its answer.
void Session::on_end_of_stream() {
    has_client_ended_ = true;
    if (stage_ == Stage::Tunnel) return passage_.exchange.end_request();
    stage_ == Stage::Working && !body_.is_done() ? break_off() : finish();
}

void Session::finish() {
    is_closing_ = true;
    if (stage_ == Stage::Head || stage_ == Stage::Tunnel) break_off();
}

void Session::review() {
    if (stage_ != Stage::Ended && !passage_.review()) end();
}

void Session::on_time() {
    if (stage_ == Stage::Sending) return connection_->unsent() < last_unsent_ ? go_on() : end();
    if (stage_ != Stage::Head) return;
    if (is_in_head_) {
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
