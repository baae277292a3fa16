#include "edge/proxy/http2/stream.h"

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
            if (held_.empty() && !passage_.exchange.is_full()) pass_end();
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
    if (!held_.empty() || passage_.exchange.is_full()) {
        held_ += piece.view();
        return;
    }
    passage_.exchange.send(piece);
    session_.endpoint().release(id_, piece.size());
}

void ClientStream::pass_end() {
    if (std::exchange(is_end_held_, false)) passage_.exchange.end_request();
}

void ClientStream::read_on() {
    if (std::exchange(expects_continue_, false))
        session_.endpoint().send_interim(id_, "HTTP/1.1 100 Continue\r\n");
    if (!held_.empty()) {
        passage_.exchange.send(Bytes::copy(held_));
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

}  // namespace asterias::edge_proxy
