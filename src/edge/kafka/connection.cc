#include "edge/kafka/connection.h"

#include "edge/kafka/handlers.h"
#include "edge/kafka/rights/quotas.h"
#include "edge/shared/gateway.h"
#include "edge/shared/limits.def"

namespace asterias::edge_kafka {
namespace {

// The Produce requests of one connection that run at once.
constexpr size_t kOverlapMax = 256, kOverlapBytes = 8 * 1024 * 1024;
constexpr size_t kRequestsOfTurn = 64;
constexpr Duration kRoomLook = milliseconds(2), kNextTurn = microseconds(1);

bool needs_user(ApiKey key) {
    return key != ApiKey::ApiVersions && key != ApiKey::SaslHandshake &&
           key != ApiKey::SaslAuthenticate;
}

port::Task<> run_exchange(std::shared_ptr<Exchange> exchange) {
    co_await serve(*exchange);
    exchange->may_hold(exchange->out.size());
    if (!exchange->in.ok()) {
        exchange->has_response = false;
        exchange->closes =
            "its request " + std::string(exchange->api.name) +
            " cannot be read, or has more than 1000000 elements (kafka-elements-max)";
    }
    exchange->has_ended = true;
    if (exchange->line->on_progress) exchange->line->on_progress();
}

// After version 0 of SaslHandshake, tokens travel without headers, and a refusal has no response.
void write_bare_token(Chain& out, kafka::Writer& body) {
    kafka::Reader in(body.take());
    const auto response = kafka::read_message<kafka::sasl_authenticate::Response>(in, 0);
    if (response.code == Code::None) kafka::Writer().bytes(response.token).move_to(out);
}

}  // namespace

Connection::Connection(KafkaParts& parts, std::unique_ptr<port::Connection> socket,
                       std::function<void()> destroy)
    : parts_(parts),
      socket_(std::move(socket)),
      destroy_(std::move(destroy)),
      line_(std::make_shared<Line>()),
      began_(parts.gateway.now()),
      holds_input_since_(began_),
      holds_output_since_(began_),
      timer_(parts.gateway.shard) {
    line_->id = parts.store.new_stream().value;
    line_->peer = socket_->peer();
    line_->on_progress = [this] { make_progress(); };
    parts_.metrics.connections.add(1);
    socket_->start(*this);
}

Connection::~Connection() {
    line_->on_progress = nullptr;
    line_->is_gone = true;
    line_->seat.leave();
    count_buffered(0);
    parts_.response_bytes -= unread_bytes_;
    parts_.metrics.connections.add(-1);
}

// --- requests ------------------------------------------------------------------------------------

port::Consumed Connection::on_data(const Bytes& available) {
    is_parsing_ = true;
    has_backlog_ = false;
    size_t at = 0, wanted = 0;
    bool waits_for_room = false;
    for (size_t count = 0; !is_winding_up_ && available.size() - at >= kafka::kLengthBytes;) {
        const size_t length = kafka::length_at(available, at), left = available.size() - at;
        // The login that is under way decides how the next request is read.
        has_backlog_ = !was_admitted() && !exchanges_.empty();
        if (has_backlog_ || !accepts_length(length)) break;
        if ((has_backlog_ = waits_for_room = !has_room_for(length))) break;
        if (left < kafka::kLengthBytes + length) {
            // The buffer grows with what the client has sent, not with what it has announced.
            wanted = std::min(kafka::kLengthBytes + length, std::max(4 * left, kSmallBytes));
            break;
        }
        if (++count > kRequestsOfTurn) look_again(kNextTurn);
        const Bytes request = available.slice(at + kafka::kLengthBytes, length);
        if ((has_backlog_ = !may_begin(request))) break;
        at += kafka::kLengthBytes + length;
        has_room_ = false;
        holds_input_since_ = parts_.gateway.now();
        begin(request);
    }
    // If their first bytes counted, the requests that wait for room could keep each other out.
    count_buffered(waits_for_room ? 0 : std::max(available.size() - at, wanted));
    if (wanted > kSmallBytes && parts_.request_bytes > 2 * kBuffersBytesMax)
        refuse("this node holds too many half-sent requests (kafka-buffers-bytes-max)");
    is_parsing_ = false;
    if (is_winding_up_) count_buffered(0);
    set_paused(has_backlog_ || is_winding_up_);
    send_ready();
    return is_winding_up_ ? port::Consumed{available.size(), 0} : port::Consumed{at, wanted};
}

bool Connection::accepts_length(size_t length) {
    if (length > kRequestBytesMax) {
        refuse(
            "it speaks TLS or another protocol, or its request has more than 104857600 bytes "
            "(kafka-request-bytes-max)");
    } else if (length > kLoginBytesMax && !was_admitted()) {
        if (line_->login != Line::Login::Due)
            refuse("its login has more than 16384 bytes (kafka-login-bytes-max)");
        else if (const auto why = admit_without_password(parts_, *line_))
            refuse(*why);
    }
    return !is_winding_up_;
}

bool Connection::has_room_for(size_t length) {
    has_room_ |= length <= kSmallBytes || parts_.request_bytes <= kBuffersBytesMax;
    if (!has_room_) look_again(kRoomLook);
    return has_room_;
}

// If it returns false, a handler, the socket or the timer calls make_progress() later.
bool Connection::may_begin(const Bytes& request) {
    if (timer_.running()) return false;
    if (!exchanges_.empty() &&
        (!exchanges_.back()->lets_next_begin || line_->settling > 0 ||
         exchanges_.size() >= kOverlapMax || running_bytes_ >= kOverlapBytes ||
         kafka::Reader(request).i16() != std::to_underlying(ApiKey::Produce)))
        return false;
    // A leader refuses batches when its queue is full, and the producers would then reorder them.
    if (running_bytes_ > kSmallBytes && parts_.gateway.command_budget.bytes() > 2 * kOverlapBytes)
        return false;
    if (!exchanges_.empty() && was_admitted() && parts_.gateway.shares.is_used_up(*line_->user))
        return false;
    const size_t unread_max = parts_.response_bytes > kBuffersBytesMax
                                  ? kSmallBytes
                                  : parts_.gateway.options.unsent_bytes_max;
    if (socket_->unsent() > unread_max) return socket_->drain_to(kSmallBytes), false;
    if (parts_.store.is_busy()) return look_again(kRoomLook), false;
    if (line_->allowance && line_->muted_until > parts_.gateway.now())
        return look_again(line_->muted_until - parts_.gateway.now()), false;
    if (!was_admitted() || !line_->user->has_rate()) return true;
    const edge::Account& account = *line_->user->account;
    if (const Duration wait = account.backlog(parts_.gateway.now()); wait > Duration::zero())
        return look_again(wait), false;
    account.spend(1, parts_.gateway.now());
    return true;
}

void Connection::begin(const Bytes& request) {
    const bool is_bare = line_->login == Line::Login::ChosenBare;
    kafka::Reader in(is_bare ? kafka::Writer().bytes(request).take() : request);
    kafka::Header header = is_bare ? kafka::Header{ApiKey::SaslAuthenticate} : read_header(in);
    if (!in.ok()) return refuse("the header of its request cannot be read");
    const Api* api = find_api(header.key);
    if (!api)
        return refuse("it has used API " + std::to_string(std::to_underlying(header.key)) +
                      ", which is not served");
    if (header.version < api->version_min ||
        (header.version > api->version_max && header.key != ApiKey::ApiVersions))
        return refuse("it has sent version " + std::to_string(header.version) + " of " +
                      std::string(api->name) + ", and the port serves " +
                      std::to_string(api->version_min) + " to " + std::to_string(api->version_max));
    if (needs_user(header.key) && (!was_admitted() || line_->login == Line::Login::Chosen)) {
        if (line_->login != Line::Login::Due) return refuse("it has not finished its login");
        if (const auto why = admit_without_password(parts_, *line_)) return refuse(*why);
    }
    parts_.metrics.requests.add();
    if (client_id_.empty())
        client_id_ = header.client_id.view().substr(0, edge::kClientTextBytesMax);
    auto exchange = std::make_shared<Exchange>(parts_, line_, *api, std::move(header),
                                               std::move(in), request.size());
    exchange->is_bare = is_bare;
    running_bytes_ += exchange->bytes;
    exchanges_.push_back(exchange);
    parts_.scope.spawn("kafka.request", run_exchange(std::move(exchange)));
}

// --- responses -----------------------------------------------------------------------------------

void Connection::make_progress() {
    send_ready();
    if (!is_parsing_ && !is_winding_up_) set_paused(false);
}

void Connection::send_ready() {
    if (has_ended_) return;
    while (!exchanges_.empty() && exchanges_.front()->has_ended) {
        const std::shared_ptr<Exchange> exchange = std::move(exchanges_.front());
        exchanges_.pop_front();
        ++line_->answered;
        running_bytes_ -= exchange->bytes;
        if (exchange->has_response && exchange->is_bare)
            write_bare_token(socket_->out(), exchange->out);
        else if (exchange->has_response)
            write_response(socket_->out(), exchange->header,
                           exchange->api.is_flexible(exchange->version), exchange->out);
        if (exchange->closes.empty()) continue;
        parts_.report_closed(line_->peer, exchange->closes);
        return end();
    }
    count_unread();
    if (exchanges_.empty() && !is_parsing_ && (is_winding_up_ || (line_->is_gone && !has_backlog_)))
        end();
}

void Connection::count_buffered(size_t bytes) {
    parts_.request_bytes += bytes - std::exchange(buffered_bytes_, bytes);
}

void Connection::count_unread() {
    const size_t unread = socket_->unsent();
    if (unread_bytes_ <= kSmallBytes || parts_.response_bytes <= kBuffersBytesMax)
        holds_output_since_ = parts_.gateway.now();
    parts_.response_bytes += unread - std::exchange(unread_bytes_, unread);
    if (unread > kSmallBytes) socket_->drain_to(kSmallBytes);
}

void Connection::set_paused(bool is_paused) {
    if (!has_ended_ && std::exchange(is_paused_, is_paused) != is_paused)
        socket_->pause_reading(is_paused);
}

void Connection::look_again(Duration delay) {
    timer_.start(delay, [this] { make_progress(); });
}

// --- the end -------------------------------------------------------------------------------------

void Connection::tick() {
    if (has_ended_) return;
    count_unread();
    if (!exchanges_.empty()) parts_.give_up_if_cut_off();
    const Instant now = parts_.gateway.now();
    const Duration for_password = line_->give_up_login ? edge::kLoginWaitTime : Duration();
    // Progress does not count, because a byte now and then would keep the memory for ever.
    if (parts_.request_bytes <= kBuffersBytesMax || has_backlog_ || buffered_bytes_ <= kSmallBytes)
        holds_input_since_ = now;
    if (now - std::min(holds_input_since_, holds_output_since_) > kStallTime)
        parts_.report_closed(line_->peer, "it holds memory that others need (kafka-stall-timeout)");
    else if (!was_admitted() && now - began_ > kLoginTime + for_password &&
             !parts_.logins.without_password(line_->peer))
        parts_.report_closed(line_->peer, "it has not logged in in time (kafka-login-timeout)");
    else
        return;
    end();
}

void Connection::review_user() {
    if (!was_admitted()) return;
    auto user = parts_.logins.renewed(*line_->user);
    if (!user) return end();
    line_->user = std::move(*user);
    if (follow_quotas(parts_, *line_)) look_again(kNextTurn);
}

void Connection::on_end_of_stream() {
    line_->is_gone = true;
    parts_.kafka_notifications.end_waits(line_->id);
    send_ready();
}

void Connection::refuse(std::string_view why) {
    parts_.report_closed(line_->peer, why);
    wind_up();
}

void Connection::wind_up() {
    is_winding_up_ = true;
    on_end_of_stream();
}

void Connection::end() {
    if (std::exchange(has_ended_, true)) return;
    is_winding_up_ = line_->is_gone = true;
    parts_.kafka_notifications.end_waits(line_->id);
    if (line_->give_up_login) std::exchange(line_->give_up_login, nullptr)();
    socket_->close_after_flush();
    destroy_();
}

}  // namespace asterias::edge_kafka
