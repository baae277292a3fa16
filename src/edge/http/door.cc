#include "edge/http/door.h"

#include <algorithm>
#include <deque>

#include "edge/http/events.h"
#include "edge/http/gate.h"
#include "edge/http/limits.def"
#include "edge/shared/records/roll.h"
#include "edge/shared/users/sight.h"
#include "port/scope.h"
#include "proto/http/server.h"
#include "wire/json/json.h"

namespace asterias::edge_http {

// One connection of the HTTP door.
class Session final : private port::ConnectionHandler, private Viewer {
public:
    Session(DoorParts& door, uint64_t id, std::unique_ptr<port::Connection> connection,
            bool encrypted);
    ~Session() override;

    // Returns true if no request or output is pending, so that the session may be destroyed.
    bool idle() const { return stage_ == Stage::Head && connection_->unsent() == 0; }
    // Takes no more requests, and ends when it has answered the present one.
    void finish() override;
    // Called when the users change. Ends a stream or request for which the user has lost the right.
    void review();
    edge::Sighting sighting() const {
        const char* detail = stage_ == Stage::Streaming ? "stream of events"
                             : idle()                   ? "idle"
                                                        : "request";
        return {connection_->peer(), began_, seat_.user(), {}, detail};
    }
    bool finishing() const { return closing_ && stage_ != Stage::Streaming; }

private:
    enum class Stage : uint8_t {
        Head,
        Body,
        Working,    // a task uses the session
        Sending,    // the client has to read before its next request is taken
        Streaming,  // the response is a stream of server-sent events
        Ended,
    };

    port::Consumed on_data(const Bytes& available) override;
    void on_end_of_stream() override { finish(); }
    void on_closed(const Error&) override;
    void on_drained() override;

    // read_head() and read_body() return false if they need more bytes.
    bool read_head(const Bytes& input, size_t& at);
    bool read_body(const Bytes& input, size_t& at);
    std::optional<Response> route();
    port::Task<> authenticate();
    void admit();
    port::Task<> handle();
    void reject(const Response& refusal);
    void reject_and_close(const Response& refusal);
    void answer(const Response& response);
    size_t unsent() const override { return connection_->unsent(); }
    void send_event(const Bytes& text) override;
    void watch_output();
    void enter(Stage stage);
    void expect_rest();
    void end();

    DoorParts& door_;
    const uint64_t id_;
    const std::unique_ptr<port::Connection> connection_;
    const bool encrypted_;
    const Instant began_;
    Stage stage_ = Stage::Head;
    bool closing_ = false, lost_ = false;
    bool is_admitted_ = false;  // the current request has passed the access check
    edge::Seat seat_;
    http::ServerConnection http_{http::ServerConnection::KeepAlive::ToAllClients};
    Request request_;
    const Route* route_ = nullptr;
    size_t body_bytes_ = 0, unread_bytes_ = 0;  // charged to the door
    Instant progress_;                          // when the client last read something
    std::shared_ptr<EventSource> source_;
    edge::Timer timer_;
    edge::Anchor<Session> anchor_{*this};
};

struct DoorParts {
    port::Shard& shard;
    const Options options;
    Log log;
    Gate gate{shard, options, log};
    Events events{shard};
    std::deque<Route> routes{};
    size_t body_bytes = 0, unread_bytes = 0;
    int64_t date_second = -1;
    std::string date{}, head{};  // the cached Date header; a scratch buffer for write()
    std::map<uint64_t, Session> sessions{};
    port::Scope scope{shard};

    const Route* find(std::string_view path) const;
    // Writes the head and the body. The caller ends the response.
    void write(Chain& out, http::ServerConnection& http, const Response& response);
    // Answers a connection for which the door has no room.
    void turn_away(port::Connection& connection);
};

namespace {

// Each connection may always buffer this much, so that large requests cannot starve small ones.
constexpr size_t kSmallBytes = 64 * 1024;
constexpr size_t kBodyStepBytes = 256 * 1024;  // must arrive within http-request-timeout
constexpr Duration kFirstLook = microseconds(200), kLongestLook = milliseconds(100);

constexpr std::string_view kNoMemory =
    "TRYAGAIN nothing was done: large requests or unread answers hold too much memory "
    "(http-buffers-bytes-max); send the request again";
constexpr std::string_view kAnswerDropped =
    "UNKNOWN the write took effect, but there is no memory for its answer (http-buffers-bytes-max)";

void charge(size_t& total, size_t& share, size_t bytes) {
    total += bytes - std::exchange(share, bytes);
}

// Filters the shared event stream for one user. Only the timeline and the event `findings`, whose
// data is one line, can contain names from applications that the user may not see.
Bytes visible_events(const Bytes& events, const edge::User& user) {
    constexpr std::string_view kOpening = "event: findings\ndata: ";
    if (edge::sees_all_state(user)) return events;
    std::string text = edge::visible_timeline(events.view(), user);
    if (!text.contains(kOpening)) return Bytes::copy(text);
    const size_t from = text.find(kOpening) + kOpening.size(), to = text.find('\n', from);
    auto diagnosis = admin::from_text<admin::Diagnosis>(text.substr(from, to - from));
    if (diagnosis.nodes == 0) return Bytes::copy(text);  // no node has answered
    edge::hide_names(diagnosis, user);
    return Bytes::copy(text.replace(from, to - from, to_json(diagnosis).text()));
}

bool allows(const Route& route, std::string_view method) {
    const std::string_view wanted = method == "HEAD" ? "GET" : method;
    for (std::string_view rest = route.methods; !rest.empty();) {
        const size_t end = std::min(rest.find(','), rest.size());
        if (rest.substr(0, end) == wanted) return true;
        rest.remove_prefix(std::min(end + 2, rest.size()));
    }
    return false;
}

// The caller of a service must be able to tell a refusal by the node from an answer of the service.
// The path is empty if the request has not been read that far.
Response as_own(Response refusal, std::string_view path) {
    if (path.empty() || path.starts_with("/v1/call/"))
        refusal.headers +=
            "Asterias-Error: " + json::parse_or_null(refusal.body.view()).string("code") + "\r\n";
    return refusal;
}

}  // namespace

void DoorParts::write(Chain& out, http::ServerConnection& http, const Response& response) {
    if (const int64_t now = shard.clock().wall().millis() / 1000; now != date_second) {
        date_second = now;
        date = http::date_of(now);
    }
    head.clear();
    http::put_status(head, response.code, http::reason_of(response.code));
    http::put_header(head, "Date", date);
    if (!response.type.empty()) http::put_header(head, "Content-Type", response.type);
    head += response.headers;
    head += "Cache-Control: no-cache\r\nX-Content-Type-Options: nosniff\r\n";
    const bool has_length = !response.stream && !response.omits_body;
    http.begin_response(out, head, response.code,
                        has_length ? std::optional<uint64_t>(response.body.size()) : std::nullopt);
    http.send(out, response.body);
}

void DoorParts::turn_away(port::Connection& connection) {
    const Response refusal =
        problem(503, "TRYAGAIN all connections of this node are in use (http-connections-max)");
    options.count_refusal(refusal.body.view());
    http::ServerConnection http;
    http.close();
    write(connection.out(), http, as_own(refusal, ""));
    connection.close_after_flush();
}

Session::Session(DoorParts& door, uint64_t id, std::unique_ptr<port::Connection> connection,
                 bool encrypted)
    : door_(door),
      id_(id),
      connection_(std::move(connection)),
      encrypted_(encrypted),
      began_(door.shard.clock().now()),
      timer_(door.shard) {
    connection_->start(*this);
    enter(Stage::Head);
}

Session::~Session() {
    door_.events.remove(id_);
    charge(door_.body_bytes, body_bytes_, 0);
    charge(door_.unread_bytes, unread_bytes_, 0);
}

// Reading pauses only when further bytes wait, so that a handler learns when its client goes.
port::Consumed Session::on_data(const Bytes& available) {
    size_t at = 0;
    while (at < available.size() && stage_ <= Stage::Body)
        if (!(stage_ == Stage::Head ? read_head(available, at) : read_body(available, at)))
            return {at, 0};
    if (request_.give_up) {
        at = std::min(available.view().find_first_not_of("\r\n", at), available.size());
        // Stop waiting, or a BLPOP could pop an element for a client that disconnects unnoticed.
        if (at < available.size()) request_.give_up();
    }
    if (at < available.size() && stage_ != Stage::Ended) connection_->pause_reading(true);
    return {at, 0};
}

bool Session::read_head(const Bytes& input, size_t& at) {
    const bool was_in_head = http_.is_in_head();
    auto head = http_.read_head(input.view(), at, door_.options.head_bytes_max);
    if (!head) {
        reject(problem(head.error().code, head.error().why));
        return true;
    }
    if (!*head) {
        if (http_.is_in_head() && !was_in_head) expect_rest();
        return false;
    }
    static_cast<http::Head&>(request_) = std::move(**head);
    request_.peer = connection_->peer();
    request_.encrypted = encrypted_;
    request_.user = door_.gate.guest();
    enter(Stage::Working);
    // Whether a request needs TLS depends on its connection, and its rights depend on its client.
    const auto refusal = route();
    if (door_.options.find_client) door_.options.find_client(request_, request_.peer);
    if (refusal)
        refusal->code == 405 ? reject_and_close(*refusal) : reject(*refusal);
    else if (door_.gate.needs_user(request_, route_->rule))
        door_.scope.spawn("http.user", authenticate());
    else
        admit();
    return true;
}

std::optional<Response> Session::route() {
    route_ = door_.find(request_.path);
    if (!route_) {
        const std::string why = "there is no page " + request_.path;
        return problem(404, why + "; see /v1/openapi.json, /status, /metrics, /livez and /readyz",
                       json::Object().add("error", why));
    }
    if (!allows(*route_, request_.method)) {
        const std::string methods(route_->methods);
        Response refusal = problem(405, "this path takes " + methods + ", not " + request_.method);
        refusal.headers = "Allow: " + methods + (allows(*route_, "GET") ? ", HEAD\r\n" : "\r\n");
        return refusal;
    }
    auto query = http::parse_query(request_.query_text);
    if (!query) return problem(400, "the query has a broken escape; write a percent sign as %25");
    for (auto& [name, value] : *query)
        request_.query[name] = std::move(value);
    if (door_.options.prepare) door_.options.prepare(request_);
    return door_.gate.check(request_, route_->rule);
}

port::Task<> Session::authenticate() {
    auto refusal = co_await door_.gate.authenticate(request_, route_->rule);
    if (!refusal) refusal = door_.gate.seat(request_, seat_);
    refusal ? reject(*refusal) : admit();
}

// Rechecks the user's rights. A running handler still responds, as the gateway ends its commands.
void Session::review() {
    if (!is_admitted_ || stage_ == Stage::Ended) return;
    const bool is_allowed = door_.gate.review(request_, route_->rule);
    const users::Rights* rules = request_.user.restrictions();
    if (!is_allowed || (source_ && rules && !source_->is_within(*rules))) finish();
}

void Session::admit() {
    is_admitted_ = true;
    if (!request_.has_body()) {
        door_.scope.spawn("http.request", handle());
        // The client may have gone while its password was checked.
        if (closing_ && request_.give_up) request_.give_up();
        return;
    }
    if (closing_) return end();
    enter(Stage::Body);
    size_t at = 0;
    if (read_body({}, at)) return;  // the declared body length was refused
    http_.send_continue(connection_->out());
}

bool Session::read_body(const Bytes& input, size_t& at) {
    auto body = http_.read_body(input.view(), at, door_.options.body_bytes_max);
    const size_t held = body && *body ? (*body)->size() : http_.held_bytes();
    if (held / kBodyStepBytes > body_bytes_ / kBodyStepBytes) expect_rest();
    charge(door_.body_bytes, body_bytes_, held);
    if (held > kSmallBytes && door_.body_bytes > std::max(door_.options.buffers_bytes_max, held))
        body = std::unexpected(http::Refusal{503, kNoMemory});
    if (!body) {
        reject_and_close(problem(body.error().code, body.error().why));
        return true;
    }
    if (!*body) return false;
    request_.body = std::move(**body);
    enter(Stage::Working);
    door_.scope.spawn("http.request", handle());
    return true;
}

port::Task<> Session::handle() {
    Response response = co_await route_->handler(request_);
    response.headers += request_.evidence;
    door_.gate.record(request_, route_->rule, response.code);
    const size_t most = door_.options.buffers_bytes_max * (response.took_effect ? 2 : 1);
    if (response.body.size() > kSmallBytes && door_.unread_bytes > most &&
        route_->rule == Rule::Data)
        response =
            as_own(response.took_effect ? problem(504, kAnswerDropped) : problem(503, kNoMemory),
                   request_.path);
    answer(response);
}

void Session::reject(const Response& refusal) {
    answer(door_.options.restate ? door_.options.restate(refusal) : as_own(refusal, request_.path));
}

void Session::reject_and_close(const Response& refusal) {
    http_.close();
    reject(refusal);
}

void Session::answer(const Response& response) {
    door_.options.count_response(response.code);
    // A missing page or a failed health probe (in plain text) does not count as a refusal.
    if (response.code >= 400 && response.code != 404 && response.type != kText && !request_.has_run)
        door_.options.count_refusal(response.body.view());
    if (lost_) return end();
    const bool streams = response.stream && request_.method == "GET" && !closing_;
    if (closing_ || response.stream) http_.close();
    door_.write(connection_->out(), http_, response);
    closing_ = http_.closes();
    charge(door_.body_bytes, body_bytes_, 0);
    request_.body = {};
    if (streams) {
        enter(Stage::Streaming);
        if ((source_ = response.source)) {
            Request kept;  // keep only a few fields, because a stream may stay open for long
            kept.peer = request_.peer;
            kept.user = request_.user;
            kept.method = request_.method;
            request_ = std::move(kept);
            review();  // the rights may have changed since the first page was read
            return stage_ == Stage::Streaming ? source_->start(*this) : void();
        }
        return door_.events.add(id_, [this](const Bytes& text) {
            if (stage_ == Stage::Streaming) send_event(visible_events(text, request_.user));
        });
    }
    http_.end_response(connection_->out());
    request_ = {};
    is_admitted_ = false;
    seat_.leave();
    enter(Stage::Sending);
    progress_ = door_.shard.clock().now();
    watch_output();
}

void Session::send_event(const Bytes& text) {
    if (stage_ != Stage::Streaming) return;
    const size_t unsent = connection_->unsent();
    charge(door_.unread_bytes, unread_bytes_, unsent);
    if (unsent > kViewerUnsentMax ||
        (unsent > kSmallBytes && door_.unread_bytes > door_.options.buffers_bytes_max))
        return end();
    http_.send(connection_->out(), text);
}

// Polls how much the client has read, as a socket reports that only near its high-water mark.
void Session::watch_output() {
    const size_t unsent = connection_->unsent();
    const Instant now = door_.shard.clock().now();
    if (unsent < unread_bytes_) progress_ = now;
    charge(door_.unread_bytes, unread_bytes_, unsent > kSmallBytes ? unsent : 0);
    if (unread_bytes_ == 0) {
        if (!closing_) return enter(Stage::Head);
        connection_->close_after_flush();
        return end();
    }
    const bool scarce = door_.unread_bytes > door_.options.buffers_bytes_max;
    if (now - progress_ > (scarce ? door_.options.request_timeout : door_.options.idle_timeout))
        return end();
    timer_.start(std::clamp(now - progress_, kFirstLook, kLongestLook), [this] { watch_output(); });
}

void Session::on_drained() {
    if (stage_ == Stage::Sending) watch_output();
}

void Session::enter(Stage stage) {
    stage_ = stage;
    if (stage > Stage::Body) return timer_.cancel();
    connection_->pause_reading(false);
    if (stage == Stage::Body) return expect_rest();
    timer_.start(door_.options.idle_timeout, [this] { finish(); });
}

void Session::expect_rest() {
    timer_.start(door_.options.request_timeout, [this] {
        reject_and_close(problem(408, "the request did not arrive within http-request-timeout"));
    });
}

void Session::finish() {
    closing_ = true;
    if (request_.give_up) request_.give_up();
    if (stage_ == Stage::Working || stage_ == Stage::Sending || stage_ == Stage::Ended) return;
    if (stage_ == Stage::Streaming) http_.end_response(connection_->out());
    connection_->close_after_flush();
    end();
}

void Session::on_closed(const Error&) {
    lost_ = true;
    stage_ == Stage::Working ? finish() : end();
}

// The session is destroyed later, never inside a callback of its connection.
void Session::end() {
    enter(Stage::Ended);
    door_.shard.post([self = anchor_.weak(), id = id_] {
        if (self.get()) self.get()->door_.sessions.erase(id);
    });
}

const Route* DoorParts::find(std::string_view path) const {
    const Route* longest = nullptr;
    for (const Route& route : routes) {
        const std::string_view known = route.path;
        if (known == path) return &route;
        if (known.ends_with('*') && path.starts_with(known.substr(0, known.size() - 1)) &&
            (!longest || known.size() > longest->path.size()))
            longest = &route;
    }
    return longest;
}

Door::Door(port::Shard& shard, Options options, const Log& log)
    : parts_(new DoorParts{shard, std::move(options), log.named("http")}) {
    if (!parts_->options.serves_events) return;
    add({"/v1/events", "GET", Rule::Operator, [this](Request&) {
             if (events().viewers() >= (room() + 1) / 2)
                 return at_once(problem(
                     503, "TRYAGAIN event streams take half of http-connections-max already"));
             return at_once({.type = "text/event-stream",
                             .headers = "X-Accel-Buffering: no\r\n",
                             .stream = true});
         }});
}

Door::~Door() = default;

void Door::add(Route route) { parts_->routes.push_back(std::move(route)); }
const std::deque<Route>& Door::routes() const { return parts_->routes; }
Events& Door::events() { return parts_->events; }
port::Shard& Door::shard() { return parts_->shard; }
port::Address Door::address() const { return listener_->address(); }
size_t Door::connections() const { return parts_->sessions.size(); }

// Each shard has an equal share of these limits, so the result is scaled to the whole node.
limits::Uses Door::uses() const {
    const size_t shards = parts_->shard.shard_count();
    return {
        {"http-connections-max", shards * connections()},
        {"http-buffers-bytes-max", shards * std::max(parts_->body_bytes, parts_->unread_bytes)}};
}

Result<void> Door::listen() {
    listener_ =
        TRY(parts_->options.listener(shard(), {std::bind_front(&Door::accept, this, false),
                                               std::bind_front(&Door::accept, this, true)}));
    return {};
}

void Door::list(edge::Roll& roll) {
    auto& sessions = parts_->sessions;
    roll.take(std::ranges::subrange(sessions.lower_bound(roll.from), sessions.end()));
}

size_t Door::room() const {
    return std::min(parts_->options.connections_max, parts_->options.descriptors());
}

// At the connection limit, closes the oldest connection that has no request in progress, so that
// silent clients cannot lock out a reader of /metrics.
bool Door::give_way() {
    auto& sessions = parts_->sessions;
    const auto idle = std::ranges::find_if(sessions, [](auto& s) { return s.second.idle(); });
    if (idle == sessions.end()) return false;
    sessions.erase(idle);
    return true;
}

void Door::tune() {
    for (auto& [id, session] : parts_->sessions)
        session.review();
}

void Door::accept(bool encrypted, std::unique_ptr<port::Connection> connection) {
    if (parts_->sessions.size() >= room() && !give_way()) return parts_->turn_away(*connection);
    const uint64_t id = next_session_++;
    parts_->sessions.try_emplace(id, *parts_, id, std::move(connection), encrypted);
}

port::Task<> Door::close() {
    listener_.reset();
    for (auto& [id, session] : parts_->sessions)
        session.finish();
    co_await parts_->scope.close();
}

}  // namespace asterias::edge_http
