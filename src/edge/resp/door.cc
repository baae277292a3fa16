#include "edge/resp/door.h"

#include "edge/resp/call_connection.h"
#include "edge/resp/session.h"
#include "proto/resp/errors.h"

namespace asterias::edge_resp {

namespace {

constexpr Duration kIdleLook = seconds(1);
constexpr std::string_view kRefusal = "-ERR max number of clients reached\r\n";

// The parser of a session would close it for some unknown names, and MULTI or EXEC would change
// what the other commands mean. So these are refused before any command runs.
std::string why_not_in_call(const resp::Request& command) {
    auto resolved = resp::resolve_command(command);
    if (auto* refused = std::get_if<resp::CommandRefused>(&resolved)) return refused->text;
    const resp::CommandSpec& spec = *std::get<const resp::CommandSpec*>(resolved);
    if (!edge::needs_connection(spec)) return "";
    return "NOCONNECTION '" + std::string(spec.name) +
           "' needs a connection of its own. Use the Redis port; over HTTP there are "
           "/v1/transaction, If-Match, ?db=N and Authorization";
}

}  // namespace

Metrics::Metrics(Registry& registry)
    : commands(registry.counter("asterias_resp_commands_total", "Commands received from clients.")),
      accepted(registry.counter("asterias_resp_connections_total", "Client connections accepted.")),
      refused(registry.counter("asterias_resp_refused_connections_total",
                               "Client connections refused because maxclients was reached.")),
      protocol_errors(
          registry.counter("asterias_resp_protocol_errors_total",
                           "Connections closed because they sent something other than the Redis "
                           "protocol.")),
      busy(registry.counter("asterias_resp_busy_total",
                            "Commands refused because inflight-bytes-max was reached.")),
      slow_listeners(
          registry.counter("asterias_resp_slow_listeners_total",
                           "Connections closed because they did not read messages or the output "
                           "of MONITOR.")),
      unread_closed(
          registry.counter("asterias_resp_unread_closed_total",
                           "Connections closed because they did not read their replies.")),
      wrong_passwords(registry.counter("asterias_resp_wrong_passwords_total",
                                       "AUTH and HELLO commands with a wrong user or password.")),
      auth_timeouts(registry.counter("asterias_resp_auth_timeouts_total",
                                     "Connections closed because they did not authenticate within "
                                     "auth-timeout.")),
      guests_closed(
          registry.counter("asterias_resp_guests_closed_total",
                           "Connections closed because they sent too many commands before "
                           "authenticating.")),
      cut_turns(
          registry.counter("asterias_resp_cut_turns_total",
                           "Times that the commands of a connection had to continue in a later "
                           "turn of the event loop.")),
      crowds(
          registry.counter("asterias_resp_crowded_total",
                           "Times that a large request had to wait because requests-bytes-max was "
                           "reached.")),
      connected(registry.gauge("asterias_resp_connections", "Client connections open now.")),
      unfinished(
          registry.gauge("asterias_resp_unfinished_bytes",
                         "Memory held by requests that have not arrived completely, in bytes.")),
      blocked(registry.gauge("asterias_resp_blocked_clients",
                             "Connections waiting for an element, as in BLPOP, or for the end of "
                             "a CLIENT PAUSE.")),
      durations(registry) {}

DoorParts::DoorParts(Context context) : Context(std::move(context)) {}
DoorParts::~DoorParts() = default;

Session* DoorParts::find(uint64_t id) const {
    const auto it = sessions.find(id);
    return it == sessions.end() ? nullptr : it->second.get();
}

Door::Door(port::Shard& shard, execute::Strategy& strategy, About about, Options options,
           Registry& registry, const Log& log)
    : parts_(std::make_unique<DoorParts>(Context{*this, shard, strategy, std::move(about),
                                                 std::move(options), Metrics(registry),
                                                 log.named("resp")})),
      drain_timer_(shard),
      idle_timer_(shard) {
    shard.add_turn_hook(port::TurnPhase::Work, *this);
    tune(parts_->options);
}

Door::~Door() { parts_->shard.remove_turn_hook(*this); }

size_t Door::connections() const { return parts_->sessions.size() - calls_; }

std::optional<Cursors::Place> Door::place_of(uint64_t cursor) {
    return parts_->cursors.find(cursor, parts_->now());
}

Result<void> Door::listen() {
    port::AcceptHandler accepted = [this](std::unique_ptr<port::Connection> c) {
        accept(std::move(c));
    };
    auto refuse = [this] {
        parts_->metrics.refused.add();
        return kRefusal;
    };
    listener_ = TRY(parts_->options.listen
                        ? parts_->options.listen(parts_->shard, refuse, std::move(accepted))
                        : parts_->shard.net().listen(parts_->options.address, std::move(accepted)));
    address_ = listener_->address();
    return {};
}

void Door::accept(std::unique_ptr<port::Connection> connection) {
    if (connections() >= parts_->options.connections_max) {
        parts_->metrics.refused.add();
        connection->out().append(kRefusal);
        return connection->close_after_flush();
    }
    parts_->metrics.accepted.add();
    parts_->metrics.connected.add(1);
    const uint64_t id = next_session_++;
    auto session = std::make_unique<Session>(*parts_, id, std::move(connection));
    parts_->sessions.emplace(id, std::move(session)).first->second->start();
}

edge::GiveUp Door::run(edge::Call call, edge::Answered done) {
    const auto refuse = [&done](std::string_view why, std::optional<size_t> at = {}) {
        edge::Answer answer = edge::Answer::error(why);
        answer.refused_at = at;
        done(std::move(answer));
        return nullptr;
    };
    if (!listener_) return refuse(edge::kNotServing);
    if (call.database >= parts_->options.databases) return refuse(resp::kDbIndexOutOfRange);
    for (size_t i = 0; i < call.commands.size(); ++i)
        if (const std::string why = why_not_in_call(call.commands[i]); !why.empty())
            return call.transaction ? refuse(why, i) : refuse(why);
    auto owned = std::make_unique<CallConnection>(parts_->shard, std::move(call), std::move(done));
    CallConnection& connection = *owned;
    const uint64_t id = next_session_++;
    auto session = std::make_unique<Session>(*parts_, id, std::move(owned));
    Client& client = session->client();
    client.call = &connection;
    client.version = resp::ProtocolVersion::Resp3;
    client.database = connection.call().database;
    session->authenticator().admit(connection.call().user);
    ++calls_;
    parts_->sessions.emplace(id, std::move(session)).first->second->start();
    return connection.give_up();
}

void Door::remove(uint64_t session) {
    if (const auto ended = parts_->sessions.extract(session))
        ended.mapped()->client().call ? void(--calls_) : parts_->metrics.connected.add(-1);
    if (drain_ended_ && parts_->sessions.empty()) drained();
}

void Door::drain(Duration most, std::function<void()> ended) {
    listener_.reset();
    drain_ended_ = std::move(ended);
    for (auto& [id, session] : parts_->sessions)
        session->finish();
    drain_timer_.start(most, [this] { drained(); });
    if (parts_->sessions.empty()) drained();
}

void Door::drained() {
    if (!drain_ended_) return;
    parts_->shard.post(std::exchange(drain_ended_, {}));
}

void Door::tune(const Live& live) {
    static_cast<Live&>(parts_->options) = live;
    parts_->recorder.tune();
    if (live.idle_timeout > 0 && !idle_timer_.running())
        idle_timer_.start(kIdleLook, [this] { end_idle(); });
}

void Door::end_idle() {
    const auto timeout = parts_->options.idle_timeout;
    if (timeout == 0) return;
    for (auto& [id, session] : parts_->sessions)
        if (session->idle() && parts_->now() - session->client().active >= seconds(timeout))
            session->client().end();
    idle_timer_.start(kIdleLook, [this] { end_idle(); });
}

void Door::on_turn_end() {
    parts_->turn_budget.begin_turn();
    parts_->monitors.on_turn_end();
}

}  // namespace asterias::edge_resp
