#include "edge/web/connection.h"

#include "proto/http/host.h"

namespace asterias::edge_web {
namespace {

constexpr size_t kAheadBytes = size_t{256} * 1024, kAheadPieces = 256, kRequestsOfTurn = 32;

bool is_on_loopback(const port::PeerIdentity& peer) {
    return peer.address.starts_with("127.") || peer.address.starts_with("[::1]");
}

}  // namespace

Connection::Connection(Parts& parts, std::unique_ptr<port::Connection> socket, bool is_encrypted,
                       std::function<void()> destroy)
    : parts_(parts),
      socket_(std::move(socket)),
      peer_(socket_->peer()),
      is_encrypted_(is_encrypted),
      destroy_(std::move(destroy)),
      progress_(parts.shard),
      since_(now()) {
    parts_.connections.add(1);
    socket_->start(*this);
}

Connection::~Connection() { parts_.connections.add(-1); }

// --- input ---------------------------------------------------------------------------------------

port::Consumed Connection::on_data(const Bytes& available) {
    size_t at = 0;
    // A handler may end inside take_head(). Other connections get their turn in spite of that.
    for (size_t count = 0; !is_serving_ && !has_ended_ && at < available.size(); ++count) {
        if (count == kRequestsOfTurn) {
            socket_->pause_reading(true);
            next_turn_.start(microseconds(1), [this] { socket_->pause_reading(false); });
            break;
        }
        take_head(available, at);
        if (has_partial_head_) break;
    }
    if (is_serving_ && !has_ended_) take_body(available, at);
    return {has_ended_ ? available.size() : at, 0};
}

void Connection::take_head(const Bytes& available, size_t& at) {
    if (!std::exchange(has_partial_head_, true)) since_ = now();
    auto head = heads_.next(available, at, parts_.options.head_bytes_max);
    if (!head) return refuse(head.error());
    if (!*head) return;
    has_partial_head_ = false;
    request_.head = std::move(**head);
    request_.framing = {request_.head.chunked, request_.head.length};
    request_.expects = !request_.head.old_version &&
                       http::is_named(request_.head.header("expect").value_or(""), "100-continue");
    is_last_ = !request_.head.keep_alive;
    parts_.requests.add();
    if (!is_encrypted_ && !parts_.options.takes_plain(is_on_loopback(peer_)))
        return refuse({403, "this port needs TLS: use https:// in the address of the endpoint"});
    is_serving_ = true;
    parts_.scope.spawn("web.request", run());
}

void Connection::take_body(const Bytes& available, size_t& at) {
    Request& r = request_;
    const auto has_room = [&r] {
        return r.is_read && !r.broken && !r.framing.is_done() && r.ahead_bytes < kAheadBytes &&
               r.pieces.size() < kAheadPieces;
    };
    const size_t first = at;
    while (at < available.size() && has_room()) {
        const size_t before = at;
        const auto piece = r.framing.next(available.view(), at);
        if (!piece) r.broken = Error{Errc::Corrupt, std::string(piece.error().why)};
        if (!piece || !*piece) break;
        r.ahead_bytes += at - before;
        if (const size_t size = (*piece)->size(); size > 0)
            r.pieces.push_back(available.slice(at - size, size));
    }
    parts_.received_bytes.add(at - first);
    if (at > first || r.broken) progress_.notify();
    if (at < available.size() && !has_room()) socket_->pause_reading(true);
}

void Connection::on_end_of_stream() {
    has_input_ended_ = true;
    is_serving_ ? progress_.notify() : end();
}

port::Task<Result<Bytes>> Connection::read() {
    Request& r = request_;
    if (!std::exchange(r.is_read, true) && r.expects && !r.has_begun && !has_ended_)
        socket_->out().append("HTTP/1.1 100 Continue\r\n\r\n");
    while (r.pieces.empty() && !has_ended_) {
        if (r.broken) co_return std::unexpected(*r.broken);
        if (r.framing.is_done()) co_return Bytes();
        if (has_input_ended_) co_return fail(Errc::Closed, "the body ends before its length");
        r.ahead_bytes = 0;
        socket_->pause_reading(false);
        co_await wait_for_client();
    }
    if (has_ended_) co_return fail(Errc::Closed, "the connection has ended");
    Bytes piece = std::move(r.pieces.front());
    r.pieces.pop_front();
    co_return piece;
}

// --- output --------------------------------------------------------------------------------------

void Connection::begin(int status, const http::Pairs& fields, uint64_t length) {
    Request& r = request_;
    CHECK(!std::exchange(r.has_begun, true), "a handler responds once");
    const bool has_no_length = status == 204 || status == 304;
    r.drops_output = has_no_length || r.head.method == "HEAD";
    r.unwritten = r.drops_output ? 0 : length;
    is_last_ |= !r.framing.is_done() || (r.expects && !r.is_read);
    if (status >= 500 && status != 501) parts_.failures.add();
    if (has_ended_) return;
    std::string text = "HTTP/1.1 " + std::to_string(status) + " ";
    text.append(http::reason_of(status)).append("\r\nDate: ");
    text += http::date_of(parts_.shard.clock().wall().millis() / 1000);
    if (!has_no_length) text.append("\r\nContent-Length: ").append(std::to_string(length));
    if (is_last_ || r.head.old_version)
        text.append("\r\nConnection: ").append(is_last_ ? "close" : "keep-alive");
    for (const auto& [name, value] : fields)
        if (http::is_token(name) && http::is_header_value(value))
            text.append("\r\n").append(name).append(": ").append(value);
    socket_->out().append(text.append("\r\n\r\n"));
}

port::Task<bool> Connection::write(Bytes piece) {
    CHECK(request_.has_begun, "the head of a response comes first");
    if (has_ended_ || request_.drops_output) co_return !has_ended_;
    CHECK(piece.size() <= request_.unwritten, "a handler writes what it has announced");
    request_.unwritten -= piece.size();
    parts_.sent_bytes.add(piece.size());
    socket_->out().append(piece);
    co_await wait_for_room(port::kLowOutputMark);
    co_return !has_ended_;
}

void Connection::respond(int status, const http::Pairs& fields, std::string_view body) {
    begin(status, fields, body.size());
    if (has_ended_ || std::exchange(request_.unwritten, 0) == 0) return;
    parts_.sent_bytes.add(body.size());
    socket_->out().append(body);
}

void Connection::refuse(http::Refusal refusal) {
    is_last_ = true;
    parts_.handler->refuse(*this, refusal.code, refusal.why);
    end();
}

// --- the life of a request -----------------------------------------------------------------------

port::Task<> Connection::run() {
    co_await parts_.handler->serve(*this);
    if (!request_.has_begun || request_.unwritten > 0) is_last_ = true;
    // The runtime sends the rest of a closed connection only for a short time.
    co_await wait_for_room(is_last_ || has_input_ended_ ? 0 : port::kLowOutputMark);
    is_serving_ = false;
    request_ = {};
    if (has_ended_) co_return destroy_();
    if (is_last_ || has_input_ended_) co_return end();
    since_ = now();
    socket_->pause_reading(false);
}

port::Task<> Connection::wait_for_client() {
    since_ = now();
    waits_for_client_ = true;
    co_await progress_.wait();
    waits_for_client_ = false;
}

port::Task<> Connection::wait_for_room(size_t unsent_max) {
    while (!has_ended_ && socket_->unsent() > unsent_max) {
        socket_->drain_to(unsent_max);
        co_await wait_for_client();
    }
}

// No response allows another origin to read it, so a request that changes nothing is harmless.
std::optional<std::string> Connection::doubt_about_page() const {
    const std::string_view host = head().header("host").value_or("");
    if (!http::is_own_host(host, parts_.options.names) &&
        !http::subdomain_of(host, parts_.options.domains))
        return "'" + http::host_name_of(host) +
               "' is not a name of this node. Use its numeric address and path-style requests, or "
               "add the name to the setting http-names. If it begins with a bucket, add the rest "
               "of it to the setting s3-domain instead";
    if (head().changes() && head().header("origin"))
        return "a web page may not change files without an access key";
    return std::nullopt;
}

bool Connection::admit(const edge::User& user) {
    const bool is_hasty = user.has_rate() && user.account->backlog(now()) > Duration::zero();
    if (is_hasty || !seat_.take(user)) {
        parts_.logins.record_limit(user, peer_,
                                   is_hasty ? "commands-per-second" : "connections-max");
        return false;
    }
    if (user.has_rate()) user.account->spend(1, now());
    request_.user = user;
    return true;
}

void Connection::review_user() {
    if (request_.user && !parts_.logins.renewed(*request_.user)) end();
}

void Connection::tick() {
    if (has_ended_) return;
    if (const size_t unsent = socket_->unsent(); unsent < std::exchange(last_unsent_, unsent))
        since_ = now();
    const Duration silence = now() - since_;
    if (has_partial_head_ && silence > parts_.options.request_timeout)
        return refuse({408, "the head of the request has not come within http-request-timeout"});
    const Duration limit = std::max(parts_.options.idle_timeout, request_.patience);
    if ((!is_serving_ || waits_for_client_) && silence > limit) end();
}

void Connection::wind_up() {
    is_last_ = true;
    if (!is_serving_) end();
}

void Connection::end() {
    if (std::exchange(has_ended_, true)) return;
    socket_->close_after_flush();
    next_turn_.cancel();
    seat_.leave();
    is_serving_ ? progress_.notify() : destroy_();
}

}  // namespace asterias::edge_web
