#include "edge/proxy/http2/session.h"

#include "edge/proxy/http2/grpc.h"

namespace asterias::edge_proxy {

ClientStream::ClientStream(ProxyParts& parts, Multiplexer& session, http2::StreamId id,
                           Passage::Client client)
    : parts_(parts), session_(session), id_(id), passage_(parts, *this, std::move(client)) {}

// The trailers of a request are dropped, because no interceptor could judge them.
void ClientStream::on_event(const http2::Event& event) {
    if (is_done_) return;
    switch (event.kind) {
        case http2::Event::Kind::Head:
            return begin(event.text);
        case http2::Event::Kind::Data:
            return take(event.data);
        case http2::Event::Kind::End:
            is_end_held_ = passage_.has_body();
            if (held_.empty() && !passage_.is_full()) pass_end();
            return;
        case http2::Event::Kind::Room:
            return passage_.resume();
        case http2::Event::Kind::Closed:
            return cancel();
    }
}

void ClientStream::begin(std::string_view head) {
    is_head_ = head.starts_with("HEAD ");
    http::ServerConnection parser;
    if (const auto wrong = head.empty() ? http::Refusal{431, {}} : passage_.read(parser, head)) {
        parts_.board.unrouted.add();
        return passage_.refuse(bad_request(*wrong));
    }
    expects_continue_ = parser.expects_continue();
    passage_.begin();
}

// Held bytes are not released, so the stream's window bounds them.
void ClientStream::take(const Bytes& piece) {
    if (!held_.empty() || passage_.is_full()) {
        held_ += piece.view();
        return;
    }
    passage_.send(piece);
    session_.endpoint().release(id_, piece.size());
}

void ClientStream::pass_end() {
    if (std::exchange(is_end_held_, false)) passage_.end_request();
}

void ClientStream::read_on() {
    if (std::exchange(expects_continue_, false))
        session_.endpoint().send_interim(id_, "HTTP/1.1 100 Continue\r\n");
    if (!held_.empty()) {
        passage_.send(Bytes::copy(held_));
        session_.endpoint().release(id_, held_.size());
        std::string().swap(held_);
    }
    pass_end();
}

void ClientStream::note_refusal(const Refusal& refusal) {
    is_refused_call_ = passage_.is_grpc();
    if (is_refused_call_) trailers_ = grpc_trailers_of(refusal);
}

void ClientStream::begin_answer(std::string& head, int status, std::optional<uint64_t> length) {
    if (is_refused_call_) return;
    // Only a hook can name such a status. HTTP/2 would take it for an interim response.
    if (status < 200) return session_.endpoint().reset(id_, http2::Code::Internal);
    has_responded_ = true;
    sends_body_ = !is_head_ && http::has_body(status);
    if (length) http::put_header(head, "content-length", *length);
    session_.endpoint().respond(id_, head);
}

bool ClientStream::send_piece(const Bytes& piece) {
    if (!sends_body_) return true;
    session_.endpoint().send(id_, piece);
    return !session_.state().is_full(id_);
}

// A call that is refused before its response begins has its status in the head.
void ClientStream::end_answer() {
    is_done_ = true;
    http2::Endpoint& endpoint = session_.endpoint();
    if (is_refused_call_ && !has_responded_)
        endpoint.respond(id_, "HTTP/1.1 200 OK\r\ncontent-type: application/grpc\r\n" +
                                  std::exchange(trailers_, {}));
    endpoint.end(id_, std::move(trailers_));
}

void ClientStream::break_off() {
    if (is_refused_call_) return end_answer();
    is_done_ = true;
    session_.endpoint().reset(id_, http2::Code::Internal);
}

void ClientStream::review() {
    if (is_done_ || passage_.review()) return;
    note_refusal({403, "login", "NOPERM this user has lost the right to call the service"});
    passage_.cancel();
    break_off();
}

void ClientStream::check_progress() {
    if (!is_done_) return;
    const size_t unsent = session_.state().unsent(id_);
    if (std::exchange(last_unsent_, unsent) == unsent)
        session_.endpoint().reset(id_, http2::Code::Cancel);
}

void ClientStream::cancel() {
    if (!std::exchange(is_done_, true)) passage_.cancel();
}

Http2Session::Http2Session(ProxyParts& parts, uint64_t guest, port::Connection& socket,
                           const Listener& listener)
    : Multiplexer(parts.shard, http2::Endpoint::Role::Server),
      parts_(parts),
      guest_(guest),
      socket_(socket),
      client_(Passage::client_of(socket.peer(), listener)),
      uploads_(parts.board.upload_bytes),
      timer_(parts.shard, [this] { on_time(); }),
      head_timer_(parts.shard, [this] { end(); }) {
    client_.is_http2 = true;
    attach(socket);
    endpoint().receive(Bytes::literal(http2::kPreface.substr(0, http2::kPrefaceHead.size() + 4)));
    timer_.set(parts_.now() + parts_.options.idle_timeout);
}

// A request that the client has already reset is not even begun.
void Http2Session::on_event(const http2::Event& event) {
    if (event.kind == http2::Event::Kind::Head && state().is_open(event.stream)) {
        streams_.try_emplace(event.stream, parts_, *this, event.stream, client_);
        was_in_head_ = false;
    }
    const auto found = streams_.find(event.stream);
    if (found == streams_.end()) return;
    found->second.on_event(event);
    if (event.kind != http2::Event::Kind::Closed) return;
    streams_.erase(found);
    if (streams_.empty()) timer_.set(parts_.now() + parts_.options.idle_timeout);
}

// Waits for a slow client before closing, because a closed socket has only seconds to flush.
void Http2Session::on_flushed() {
    if (is_finishing_ && streams_.empty() && !state().is_going_away()) endpoint().shut_down();
    if (!state().is_in_head())
        head_timer_.clear();
    else if (!was_in_head_)
        head_timer_.set(parts_.now() + parts_.options.request_timeout);
    was_in_head_ = state().is_in_head();
    if (!state().is_over()) return adapt_window();
    cancel_streams();
    if (socket_.unsent() > 0) return socket_.drain_to(0);
    socket_.close_after_flush();
    end();
}

// A narrow window is polled, because no event reports each drained buffer or freed share.
void Http2Session::adapt_window() {
    const size_t window = state().window();
    if (!UploadShare::is_narrow(window) && uploads_.is_empty()) return;
    size_t buffered = 0;
    for (const auto& [id, stream] : streams_)
        buffered += stream.buffered();
    const size_t added = uploads_.adapt(window, buffered);
    if (added > 0) {
        endpoint().widen(added);
        window_pauses_.reset();
    }
    if (UploadShare::is_narrow(window + added) && !window_timer_.running())
        window_timer_.start(window_pauses_.next(), [this] { adapt_window(); });
}

void Http2Session::finish() {
    is_finishing_ = true;
    streams_.empty() ? endpoint().shut_down() : endpoint().announce_shutdown();
}

void Http2Session::review() {
    for (auto& [id, stream] : streams_)
        stream.review();
}

// An open request has the time limits of its exchange. This timer is for unread output.
void Http2Session::on_time() {
    const uint64_t sent = written() - socket_.unsent();
    if (stalled_at_ == sent && socket_.unsent() > 0) return end();
    stalled_at_ = socket_.unsent() > 0 ? std::optional(sent) : std::nullopt;
    for (auto& [id, stream] : streams_)
        stream.check_progress();
    if (streams_.empty()) finish();
    timer_.set(parts_.now() + parts_.options.idle_timeout);
}

void Http2Session::cancel_streams() {
    for (auto& [id, stream] : streams_)
        stream.cancel();
}

void Http2Session::end() {
    if (!is_attached()) return;
    detach();
    cancel_streams();
    timer_.clear();
    head_timer_.clear();
    window_timer_.cancel();
    parts_.dismiss(guest_);
}

}  // namespace asterias::edge_proxy
