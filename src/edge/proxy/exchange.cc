#include "edge/proxy/exchange.h"

#include <algorithm>

#include "base/hash.h"
#include "edge/proxy/heads.h"
#include "edge/proxy/http2/grpc.h"
#include "edge/proxy/limits.def"

namespace asterias::edge_proxy {
namespace {

using AttemptOutcome = Service::AttemptOutcome;

// An instance may close an idle connection just as a request is sent. A request that cannot be
// repeated reuses only a connection idle for less than this, below any usual idle timeout.
constexpr Duration kSafeIdleTime = milliseconds(500);

constexpr std::string_view kNoDescriptor =
    "cannot be called, because this node has no file descriptor left";
// How often a request follows a GOAWAY to a new connection without counting as a retry.
constexpr size_t kFreeRefusals = 3;

Duration idle_time_of(const http::Message& response) {
    if (!response.keep_alive) return {};
    for (const http::Field& field : response.fields) {
        if (field.known != http::Known::KeepAlive) continue;
        for (std::string_view rest = field.value; !rest.empty();) {
            std::string_view item = http::cut(rest, ",");
            if (!http::is_named(http::trimmed(http::cut(item, "=")), "timeout")) continue;
            const uint64_t told = std::min<uint64_t>(http::number_of(item).value_or(60), 60);
            return std::min(kIdleTimeMax, seconds(told) - kSafeIdleTime);
        }
    }
    return kIdleTimeMax;
}

}  // namespace

Exchange::Exchange(ProxyParts& parts, Receiver& receiver)
    : parts_(parts), receiver_(receiver), timer_(parts.shard, [this] { on_time(); }) {}

Exchange::~Exchange() {
    cancel();
    drop_own_links();
}

void Exchange::name_client(const Plan& plan) {
    const route::ProxyProtocol version = plan.target->policy.proxy_protocol;
    preamble_.clear();
    if (version == route::ProxyProtocol::Off) return;
    preamble_ = proxy_header_for(version, plan.client);
    std::string key = preamble_ + plan.target->trust;
    if (key != own_key_) drop_own_links();
    own_key_ = std::move(key);
}

void Exchange::drop_own_links() {
    for (const port::Address& instance : std::exchange(own_instances_, {}))
        parts_.pool.drop(instance.host, instance.port, own_key_);
}

void Exchange::start(Plan plan) {
    const route::Policy& policy = plan.target->policy;
    const http::Message* request = plan.sender.request;
    const std::string_view trait =
        policy.balance == balance::Method::Hash ? plan.sender.trait(policy.hash_by) : "";
    call_.number = trait.empty() ? parts_.random() : stable_hash(trait);
    call_.began = parts_.now();
    parts_.plan_sweep();
    if (call_.began >= plan.deadline)
        return receiver_.on_failure(not_sent(504, "timeout", "the time of the call was over"));
    if (const auto refusal = plan.target->service->admit(call_, plan.caller))
        return receiver_.on_failure(*refusal);
    name_client(plan);
    target_ = std::move(plan.target);
    deadline_ = plan.deadline;
    body_ = std::move(plan.body);
    is_tcp_ = !request;
    is_head_ = request && request->method == "HEAD";
    is_grpc_ = plan.is_grpc;
    uses_http2_ = request && !plan.upgrades &&
                  (is_grpc_ || policy.protocol == route::Policy::Protocol::Http2);
    is_chunked_ = request && request->chunked && !uses_http2_;
    is_idempotent_ = request && !plan.is_once && is_idempotent(*request);
    has_host_ = plan.has_host;
    upgrades_ = plan.upgrades;
    asks_http2_ = plan.asks_http2;
    retries_503_ = !plan.is_routed || policy.routes_retry_503;
    is_kept_ = !request || request->length <= kKeptBytesMax || !plan.has_body;
    has_request_ended_ = !plan.has_body;
    was_sent_ = has_response_ended_ = false;
    interims_ = refusals_ = 0;
    // A server of gRPC sends its head with the first message, which a stream may not have for long.
    head_time_ = is_grpc_ && !policy.has_timeout ? policy.idle_timeout : policy.timeout;
    wait(head_time_);
    attempt();
}

void Exchange::attempt() {
    const balance::Member& member = *call_.member;
    stage_ = Stage::Dialing;
    scanner_ = {};
    ++serial_;
    if (uses_http2_) return join_trunk();
    // A retry opens a new connection, because the pooled ones may have been closed as well.
    if (!is_tcp_ && std::ranges::count(call_.tried, call_.member) == 0) {
        const Duration age =
            is_idempotent_ && is_kept_ && !is_chunked_ ? Duration::max() : kSafeIdleTime;
        if (auto link = parts_.pool.take(member.host, member.port, pool_key(), age))
            return use(std::move(link));
    }
    if (!parts_.make_room()) return fail(503, "busy", kNoDescriptor, false);
    parts_.scope.spawn("proxy.dial", dial(parts_, anchor_.weak(), serial_, target_,
                                          {member.host, member.port}, asks_http2_));
}

// `parts` must outlive the task, which runs in its scope.
port::Task<> Exchange::dial(ProxyParts& parts, edge::Weak<Exchange> self, uint64_t serial,
                            TargetPtr target, port::Address address, bool asks_http2) {
    if (!self.get() || self.get()->serial_ != serial) co_return;
    const std::string preamble = self.get()->preamble_;
    ++parts.dials;
    auto made = co_await connect_to(parts, target->policy, address, preamble, asks_http2);
    --parts.dials;
    Exchange* exchange = self.get();
    if (!exchange || exchange->serial_ != serial) co_return;
    if (made) {
        if (!preamble.empty() && std::ranges::count(exchange->own_instances_, address) == 0)
            exchange->own_instances_.push_back(address);
        exchange->use(std::make_unique<Link>(
            parts.pool, Link::PoolAddress{address.port, address.host, exchange->pool_key()},
            std::move(*made)));
    } else {
        exchange->on_unreachable(made.error(), false);
    }
}

// Any client can send gRPC to a service without HTTP/2, which must not eject its instances.
void Exchange::on_unreachable(const Error& why, bool has_connected) {
    trunk_ = nullptr;
    if (why.code == Errc::Limit)
        return fail(503, "busy", "cannot be called, because this node has no socket left", false);
    const route::Policy& policy = target_->policy;
    const bool may_lack_http2 = is_grpc_ && policy.protocol != route::Policy::Protocol::Http2 &&
                                (has_connected || policy.tls);
    if (!retry({.outcome = AttemptOutcome::Unreachable,
                .why = why.describe(),
                .may_retry = true,
                .is_answer = may_lack_http2,
                .may_pass = why.code == Errc::Timeout}))
        fail(502, "unreachable",
             has_connected || may_lack_http2
                 ? "cannot be reached over HTTP/2. Check that its instances speak it, and run "
                   "asterias why"
                 : "cannot be reached. Run asterias why",
             !may_lack_http2);
}

void Exchange::use(std::unique_ptr<Link> link) {
    link_ = std::move(link);
    link_->user = this;
    if (is_tcp_) {
        stage_ = Stage::Tunnel;
        target_->service->judge(call_, false, parts_.now());
        wait(target_->policy.idle_timeout);
        return receiver_.on_head({}, {});
    }
    stage_ = Stage::Head;
    was_sent_ = true;
    const size_t size = head.size();
    finish_head(head);
    Chain& out = link_->connection->out();
    out.append(std::string_view(head.append("\r\n")));
    head.resize(size);
    out.append(std::string_view(kept_));
    out.append(body_);
    if (!has_request_ended_) receiver_.on_room();
}

// Adds the headers that differ between attempts.
void Exchange::finish_head(std::string& text) const {
    if (!has_host_) {
        const auto& tls = target_->policy.tls;
        const port::Address address{tls && !tls->name.empty() ? tls->name : call_.member->host,
                                    call_.member->port};
        put_header(text, "Host", address.describe());
    }
    const int64_t left_ms = (std::min(due_, deadline_) - parts_.now()) / milliseconds(1);
    put_header(text, "Asterias-Timeout", static_cast<uint64_t>(std::max<int64_t>(left_ms, 1)));
}

// With HTTP/2, an instance can say that it has not processed a request, so every body is kept.
void Exchange::keep(std::string_view sent) {
    is_kept_ = is_kept_ && (is_idempotent_ || uses_http2_) && stage_ == Stage::Head &&
               kept_.size() + sent.size() <= kKeptBytesMax;
    if (is_kept_) kept_ += sent;
}

void Exchange::put(std::string_view framing) {
    link_->connection->out().append(framing);
    keep(framing);
}

// Requires: is_full() was false in this turn.
void Exchange::send(const Bytes& piece) {
    if (piece.empty()) return;
    if (is_chunked_) put(http::chunk_line(piece.size()));
    link_ ? pass_on(link_->connection->out(), piece) : trunk_->endpoint().send(stream_, piece);
    keep(piece.view());
    if (is_chunked_) put("\r\n");
    if (link_ && is_full()) link_->connection->drain_to(kWindowBytes / 2);
    // The time that the client spends on sending does not count as the service's latency.
    if (stage_ == Stage::Head) call_.began = parts_.now();
    wait(stage_ == Stage::Head ? head_time_ : target_->policy.idle_timeout);
}

void Exchange::end_request() {
    has_request_ended_ = true;
    if (stream_ != 0) trunk_->endpoint().end(stream_);
    if (is_chunked_) put("0\r\n\r\n");
    if (stage_ != Stage::Tunnel) return;
    link_->connection->end_output();
    link_->connection->drain_to(0);
}

void Exchange::pause(bool is_paused) {
    if (link_) link_->connection->pause_reading(is_paused);
    if (stream_ == 0) return;
    is_paused_ = is_paused;
    if (!is_paused) trunk_->endpoint().release(stream_, std::exchange(unreleased_, 0));
}

// A callback of the receiver may end this exchange and even start the next, so check serial_.
port::Consumed Exchange::on_data(const Bytes& available) {
    const uint64_t serial = serial_;
    size_t at = 0;
    while (serial == serial_) {
        if (stage_ == Stage::Body && pieces_.is_done()) {
            complete(at == available.size());
        } else if (at == available.size() ||
                   !(stage_ == Stage::Head ? read_head(available, at) : read_body(available, at))) {
            return {at, 0};
        }
    }
    return {available.size(), 0};
}

bool Exchange::read_head(const Bytes& input, size_t& at) {
    const auto text = scanner_.next(input.view(), at, kHeadBytesMax, true);
    if (text && !*text) return false;
    take_text(text);
    return true;
}

// Requires: `text` holds a head or a refusal.
void Exchange::take_text(const http::Parsed<std::string_view>& text) {
    http::Message& response = parts_.response;
    auto wrong = text ? http::parse_response(**text, response) : text.error();
    if (!wrong && response.status == 101 && !upgrades_)
        wrong = {502, "it has changed the protocol without being asked"};
    if (wrong) {
        const std::string why =
            wrong->code == 431
                ? "its head has too many headers, or is longer than proxy-head-bytes-max"
                : std::string(wrong->why);
        retry({.outcome = AttemptOutcome::Failed, .why = why, .is_answer = true});
        fail(502, "bad-response", "has sent a response that cannot be passed on: " + why, true);
    } else if (response.status >= 200 || response.status == 101) {
        take_head(response, **text);
    } else {
        take_interim(response);
    }
}

// The proxy answers "Expect: 100-continue" itself.
void Exchange::take_interim(const http::Message& response) {
    if (response.status != 100 && ++interims_ <= kInterimsMax) receiver_.on_interim(response);
}

void Exchange::take_trailer(std::string_view line) {
    if (trailers_.size() + line.size() > kHeadBytesMax)
        return lose("its trailers are longer than proxy-head-bytes-max");
    if (line != "\r\n") trailers_ += line;
}

// Status 500 is often caused by one bad request, so it does not count as a failure of the service.
void Exchange::take_head(const http::Message& response, std::string_view text) {
    const int status = response.status;
    const bool has_failed =
        (status >= 502 && status <= 504) || (is_grpc_ && is_grpc_unavailable(response));
    if (has_failed && retry({.outcome = AttemptOutcome::Failed,
                             .why = "status " + std::to_string(status),
                             .may_retry = status == 503 && retries_503_,
                             .needs_fresh = true,
                             .is_answer = true}))
        return;
    target_->service->judge(call_, has_failed, parts_.now());
    const bool has_body = !is_head_ && http::has_body(status) && response.length != 0;
    const bool is_framed = response.chunked || response.length;
    idle_time_ = has_body && !is_framed ? Duration() : idle_time_of(response);
    pieces_ = has_body ? http::BodyPieces(response.chunked,
                                          response.length.value_or(http::BodyPieces::kUntilClosed))
                       : http::BodyPieces();
    stage_ = status == 101 ? Stage::Tunnel : Stage::Body;
    if (status == 101) has_request_ended_ = false;
    wait(target_->policy.idle_timeout);
    receiver_.on_head(response, text);
}

bool Exchange::read_body(const Bytes& input, size_t& at) {
    size_t size = input.size() - at;
    const size_t from = at;
    const bool is_trailer = pieces_.is_in_trailers();
    if (stage_ == Stage::Tunnel) {
        at = input.size();
    } else if (const auto piece = pieces_.next(input.view(), at); !piece) {
        lose(piece.error().why);
        return true;
    } else if (!*piece) {
        return false;
    } else if (is_trailer) {
        take_trailer(input.view().substr(from, at - from));
        return true;
    } else {
        size = (*piece)->size();
    }
    wait(target_->policy.idle_timeout);
    if (size > 0) receiver_.on_piece(input.slice(at - size, size));
    return true;
}

void Exchange::on_end_of_stream() {
    if (stage_ == Stage::Body && pieces_.announced() == http::BodyPieces::kUntilClosed &&
        idle_time_ == Duration())
        return complete(false);
    if (stage_ != Stage::Tunnel) return lose("it has closed the connection");
    has_response_ended_ = true;
    if (has_request_ended_) link_->connection->drain_to(0);
    receiver_.on_half_closed();
}

void Exchange::on_closed(const Error& why) { lose(why.describe()); }

void Exchange::on_drained() {
    if (stage_ == Stage::Tunnel && has_request_ended_ && has_response_ended_)
        return link_->connection->unsent() == 0 ? complete(false) : link_->connection->drain_to(0);
    if (is_full()) return link_->connection->drain_to(kWindowBytes / 2);
    if (!has_request_ended_) receiver_.on_room();
}

void Exchange::complete(bool is_clean) {
    if (is_clean && has_request_ended_ && idle_time_ > Duration() &&
        link_->connection->unsent() == 0)
        parts_.pool.give(std::move(link_), idle_time_);
    else if (stage_ == Stage::Tunnel)
        link_->connection->close_after_flush();
    if (!trailers_.empty()) receiver_.on_trailers(trailers_);
    cancel();
    receiver_.on_end();
}

void Exchange::join_trunk() {
    const balance::Member& member = *call_.member;
    trunk_ = parts_.trunks.find(member.host, member.port, pool_key());
    if (trunk_) return trunk_->join(*this);
    if (!parts_.make_room()) return fail(503, "busy", kNoDescriptor, false);
    trunk_ = &parts_.trunks.add({member.port, member.host, pool_key()});
    trunk_->join(*this);
    trunk_->connect(target_, preamble_);
}

void Exchange::leave_trunk() {
    std::exchange(trunk_, nullptr)->leave(*this, std::exchange(stream_, 0));
    unreleased_ = 0;
    is_paused_ = false;
}

void Exchange::on_trunk_full() {
    trunk_ = nullptr;
    join_trunk();
}

// The proxy passes trailers on, and says so as gRPC requires.
void Exchange::on_trunk_ready() {
    stage_ = Stage::Head;
    was_sent_before_ = std::exchange(was_sent_, true);
    std::string text = head;
    finish_head(text);
    put_header(text, "te", "trailers");
    if (is_grpc_ && deadline_ != Instant::max()) set_grpc_timeout(text, deadline_ - parts_.now());
    stream_ = trunk_->open(*this, std::move(text),
                           !has_request_ended_ || !kept_.empty() || !body_.empty());
    http2::Endpoint& endpoint = trunk_->endpoint();
    if (!kept_.empty()) endpoint.send(stream_, Bytes::copy(kept_));
    endpoint.send(stream_, body_);
    has_request_ended_ ? endpoint.end(stream_) : receiver_.on_room();
}

void Exchange::on_stream(const http2::Event& event) {
    switch (event.kind) {
        case http2::Event::Kind::Head:
            if (event.text.empty()) return take_text(std::unexpected(http::Refusal{431, {}}));
            return take_text(std::string_view(event.text));
        case http2::Event::Kind::Data:
            wait(target_->policy.idle_timeout);
            is_paused_ ? void(unreleased_ += event.data.size())
                       : trunk_->endpoint().release(stream_, event.data.size());
            return receiver_.on_piece(event.data);
        case http2::Event::Kind::End:
            trailers_ = event.text;
            return complete(false);
        case http2::Event::Kind::Room:
            if (!has_request_ended_ && !is_full()) receiver_.on_room();
            return;
        case http2::Event::Kind::Closed:
            return lose_stream(event);
    }
}

// An instance may reset a stream because of its request, so only a lost connection is its failure.
void Exchange::lose_stream(const http2::Event& closed) {
    const bool is_early = stage_ == Stage::Head, is_lost = !closed.text.empty();
    if (is_early && closed.code == http2::Code::Refused) {
        was_sent_ = was_sent_before_;
        if (is_kept_ && trunk_->state().is_going_away() && ++refusals_ <= kFreeRefusals) {
            leave_trunk();
            return attempt();
        }
        if (!retry({.outcome = std::nullopt, .why = {}, .may_retry = is_kept_}))
            fail(503, "busy", "has refused the request", false);
        return;
    }
    if (!retry({.outcome = AttemptOutcome::Failed,
                .why = is_lost ? std::string_view(closed.text) : "it has reset a stream",
                .may_retry = is_early,
                .is_answer = !is_lost}))
        fail(502, "broken", is_lost ? "has broken off the connection" : "has reset the stream",
             is_lost);
}

bool Exchange::retry(Service::Failure failure) {
    failure.may_retry = failure.may_retry && may_repeat();
    if (!target_->service->retry(call_, failure, parts_.now())) return false;
    if (link_) parts_.pool.retire(std::move(link_));
    if (trunk_) leave_trunk();
    attempt();
    return true;
}

// An instance may close an idle connection, or one whose upload it refuses. Neither case counts as
// a failure of the instance.
void Exchange::lose(std::string_view why) {
    const bool is_early = stage_ == Stage::Head;
    const bool was_uploading = !has_request_ended_ || link_->connection->unsent() > 0;
    const bool is_excused =
        was_uploading || (is_early ? link_->is_reused : stage_ == Stage::Tunnel);
    if (!retry({is_excused ? std::nullopt : std::optional(AttemptOutcome::Failed), why, is_early}))
        fail(502, "broken", "has broken off the connection", !was_uploading);
}

void Exchange::wait(Duration time) {
    due_ = parts_.now() + time;
    timer_.set(std::min(due_, deadline_));
}

// A short deadline and a slow upload are the caller's choice, and must not open the breaker.
void Exchange::on_time() {
    if (stage_ == Stage::Head && !has_request_ended_ && !is_full() &&
        !(is_grpc_ && deadline_ < due_))
        return fail(408, "timeout", "has not received the whole request in time", false);
    const route::Policy& policy = target_->policy;
    const Duration slow = policy.breaker.slow > Duration() ? policy.breaker.slow : Duration::max();
    const bool counts =
        stage_ <= Stage::Head && (due_ <= deadline_ || parts_.now() - call_.began > slow);
    if (counts)
        retry({.outcome = AttemptOutcome::Failed, .why = "no response in time", .is_answer = true});
    fail(504, "timeout", "has not answered in time", counts);
}

// The receiver may ask for instance(), and then cancels the exchange before it goes on.
void Exchange::fail(int status, std::string_view cause, std::string_view why, bool counts) {
    const std::string text = "the service " + target_->service->name + " " + std::string(why);
    if (counts && !call_.is_judged) target_->service->judge(call_, true, parts_.now());
    const uint64_t serial = serial_;
    receiver_.on_failure(was_sent_
                             ? Refusal{status, cause, "UNKNOWN the request may have run: " + text}
                             : not_sent(status, cause, text));
    if (serial == serial_) cancel();
}

void Exchange::cancel() {
    if (!target_) return;
    ++serial_;
    timer_.clear();
    if (link_) parts_.pool.retire(std::move(link_));
    if (trunk_) leave_trunk();
    target_->service->end(call_);
    target_.reset();
    body_ = {};
    if (!kept_.empty()) kept_ = std::string();
    if (!trailers_.empty()) std::string().swap(trailers_);
}

}  // namespace asterias::edge_proxy
