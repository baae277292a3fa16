#include "edge/proxy/http2/session.h"

namespace asterias::edge_proxy {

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
