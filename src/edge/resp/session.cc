#include "edge/resp/session.h"

#include <algorithm>

#include "edge/resp/admin.h"
#include "edge/resp/call_connection.h"
#include "edge/resp/span.h"
#include "edge/resp/waiting.h"
#include "proto/resp/errors.h"

namespace asterias::edge_resp {

using resp::CommandClass;
using resp::CommandId;

namespace {

constexpr std::string_view kExecUnauthenticated =
    "EXECABORT Transaction discarded because of: NOAUTH Authentication required.";
constexpr std::string_view kOnlyMonitors = "ERR Replica can't interact with the keyspace";
constexpr std::string_view kNoDebug =
    "ERR DEBUG command not allowed. If the enable-debug-command option is set to \"local\", you "
    "can run it from a local connection, otherwise you need to set this option in the "
    "configuration file, and then restart the server.";

resp::Limits parser_limits(const Options& options) {
    resp::Limits limits;
    const size_t largest = std::max(options.key_bytes_max, options.value_bytes_max);
    // One command must fit into one frame between nodes (router::kCommandBytesMax). What is
    // too long, and not longer than that, is refused by name; the connection stays.
    limits.request_bytes_max = largest * 2;
    limits.bulk_bytes_max = static_cast<int64_t>(largest * 2);
    return limits;
}

}  // namespace

Session::Session(DoorParts& door, uint64_t id, std::unique_ptr<port::Connection> connection)
    : door_(door),
      client_{door, *this, id, std::move(connection)},
      parser_(parser_limits(door.options)) {}

port::Consumed Session::on_data(const Bytes& available) {
    size_t at = 0;
    Intake& intake = client_.intake;
    client_.refusals.on_input();
    intake.begin_reading();
    while (!client_.ending && !client_.ended) {
        if (!intake.has_share() && at < available.size()) intake.wait_for_turn();
        if (intake.full()) {
            // The rest stays unread until replies are out; reading goes on in regulate().
            const size_t wanted = intake.keep({parser_.held_bytes(), available.size() - at, 0});
            intake.regulate();
            client_.refusals.left_unread(intake.paused());
            return {at, wanted};
        }
        const size_t from = at;
        query_bytes_ = available.size() - from + parser_.held_bytes();
        auto outcome = parser_.next(available, at);
        if (auto* request = std::get_if<resp::Request>(&outcome)) {
            intake.spend(at - from);
            door_.request_budget.request_ended(client_.id);
            run(std::move(*request));
            continue;
        }
        if (auto* more = std::get_if<resp::NeedMore>(&outcome)) {
            client_.refusals.left_unread(at < available.size() || parser_.held_bytes() > 0);
            return {at, intake.keep({parser_.held_bytes(), available.size() - at, more->wanted})};
        }
        door_.metrics.protocol_errors.add();
        client_.mode.next_command();
        if (auto* error = std::get_if<resp::ProtocolError>(&outcome))
            client_.replies.error(error->text);
        client_.ending = true;
    }
    if (client_.ending) client_.replies.write_ready();
    return {available.size(), 0};
}

void Session::run(resp::Request request) {
    door_.metrics.commands.add();
    client_.active = door_.now();
    client_.mode.next_command();
    if (!authenticator_.may_still_ask()) return;
    auto resolved = resp::resolve_command(request);
    if (auto* refused = std::get_if<resp::CommandRefused>(&resolved))
        return reject(request, refused->text);
    const resp::CommandSpec& spec = *std::get<const resp::CommandSpec*>(resolved);
    if (!authenticator_.authenticated() && !(spec.flags & resp::kNoAuth)) {
        door_.recorder.reject(request);
        return client_.replies.error(spec.id == CommandId::Exec ? kExecUnauthenticated
                                                                : resp::kAuthenticationRequired);
    }
    if (authenticator_.reads_only() && edge::needs_all_rights(spec))
        return reject(request, "NOPERM this user has no permissions to run the '" +
                                   std::string(spec.name) + "' command");
    if (has_too_long(request))
        return reject(request, "ERR value is longer than value-bytes-max (" +
                                   std::to_string(door_.options.value_bytes_max) + " bytes)");
    last_command_ = &spec;
    if (subscriber_.only_listens() && !Subscriber::may_while_listening(spec))
        return reject(request, "ERR Can't execute '" + std::string(spec.name) +
                                   "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT "
                                   "/ RESET are allowed in this context");
    if (spec.id == CommandId::Debug && !may_debug(client_)) {
        door_.recorder.reject(request);
        return transaction_.refuse(kNoDebug);
    }
    if (client_.monitoring && !may_while_monitoring(spec, transaction_.queued()))
        return reject(request, kOnlyMonitors);
    if (const std::string* error = client_.refusals.error(); error && shares_refusal(spec)) {
        door_.recorder.reject(request);
        if (spec.id == CommandId::Exec) transaction_.discard();
        return transaction_.refuse(*error);
    }
    if (!postponed_.must_wait(spec)) return perform(spec, std::move(request));
    if (door_.command_budget.refuses()) return reject(request, execute::kBusyMemory);
    postponed_.keep(spec, request);
}

bool Session::has_too_long(const resp::Request& request) const {
    const size_t largest = std::max(door_.options.key_bytes_max, door_.options.value_bytes_max);
    return request.content_bytes() > largest &&
           std::ranges::any_of(request, [&](const Bytes& a) { return a.size() > largest; });
}

// In a refused pipeline: the commands that may change something, or read what was not changed.
bool Session::shares_refusal(const resp::CommandSpec& spec) const {
    if (transaction_.open()) return spec.id == CommandId::Exec;
    return spec.by == CommandClass::Keyed || spec.by == CommandClass::Span ||
           spec.id == CommandId::AsteriasRequest ||
           (spec.by == CommandClass::Message && !Subscriber::gives_notice(spec));
}

void Session::reject(const resp::Request& request, std::string_view text) {
    door_.recorder.reject(request);
    transaction_.refuse_shape(request, text);
}

void Session::perform(const resp::CommandSpec& spec, resp::Request&& request) {
    client_.notes.begin(spec, request);
    const uint64_t errors = door_.recorder.errors();
    dispatch(spec, std::move(request));
    client_.notes.end(door_.recorder.errors() != errors);
}

void Session::dispatch(const resp::CommandSpec& spec, resp::Request&& request) {
    if (spec.by == CommandClass::Message)
        if (const auto wrong = Subscriber::check_names(spec, request); !wrong.empty())
            return transaction_.refuse(wrong);
    if (transaction_.queues(spec)) return transaction_.queue(spec, request);
    // EXEC is shown behind its commands.
    if (door_.monitors.any() && spec.id != CommandId::Exec && !(spec.flags & resp::kAdmin))
        door_.monitors.show(monitor_line(client_, spec, request));
    if (spec.id == CommandId::AsteriasRequest) return run_request(request);
    if (spec.by == CommandClass::Keyed) return run_data(spec, request, {});
    if (spec.by == CommandClass::Batch) return transaction_.run(spec, request);
    if (spec.by == CommandClass::Message) return subscriber_.run(spec, std::move(request));
    if (spec.by == CommandClass::Span) return run_span(client_, spec, request);
    if (Authenticator::asks_password(spec, request)) return authenticator_.auth(spec, request);
    if (spec.id == CommandId::ClientReply) return client_reply(client_, request);
    if (spec.id == CommandId::Debug) return debug(client_, spec, request);
    if (spec.id == CommandId::Info && Info::tells_keyspaces(request) &&
        !door_.command_budget.full())
        return run_info(client_, request);
    // RESET ends CLIENT REPLY OFF, and is answered. After CLIENT REPLY SKIP it is not answered.
    if (spec.id == CommandId::Reset && client_.mode.off()) client_.mode.turn_on();
    run_here(spec, request);
}

void Session::run_data(const resp::CommandSpec& spec, const resp::Request& request,
                       kv::ClientRequest identity) {
    if (door_.command_budget.refuses()) return client_.replies.busy();
    auto translated = translate(spec, request, client_.database, door_.limits());
    if (auto* refused = std::get_if<Refused>(&translated))
        return client_.replies.error(refused->text);
    auto& t = std::get<Translated>(translated);
    if (spec.id == CommandId::Restore && !t.command.values.empty())
        client_.intake.spend(t.command.values[0].size());  // it was inflated here
    t.command.request = std::move(identity);
    // The first reply to a numbered request is final, so such a request cannot wait.
    if (spec.flags & resp::kBlocking && t.command.request.client.empty() &&
        (!client_.call || client_.call->call().once.client.empty()))
        return wait_for(client_, spec, std::move(t.command));
    client_.replies.send(std::move(t.command), t.show);
}

// ASTERIAS.REQUEST client sequence command...: exactly once, over reconnects and nodes.
void Session::run_request(const resp::Request& request) {
    auto sequence = resp::integer_argument(request[2]);
    if (auto* error = std::get_if<resp::ArgumentError>(&sequence))
        return client_.replies.error(error->text);
    if (std::get<int64_t>(sequence) <= 0 || request[1].empty() || request[1].size() > 256)
        return client_.replies.error(
            "ERR ASTERIAS.REQUEST takes a client id of 1 to 256 bytes and a sequence above 0");
    resp::Request inner;
    for (size_t i = 3; i < request.size(); ++i)
        inner.push_back(request[i]);
    auto resolved = resp::resolve_command(inner);
    if (auto* refused = std::get_if<resp::CommandRefused>(&resolved))
        return client_.replies.error(refused->text);
    run_data(*std::get<const resp::CommandSpec*>(resolved), inner,
             {request[1], static_cast<uint64_t>(std::get<int64_t>(sequence))});
}

void Session::run_here(const resp::CommandSpec& spec, const resp::Request& request) {
    client_.notes.drop();
    const auto began = client_.notes.start(spec);
    size_t written = 0;
    client_.replies.now([&](resp::ReplyWriter& out) {
        const size_t before = out.size();
        run_local(*this, spec, request, out);
        written = out.size() - before;
    });
    if (const size_t work = work_of(door_, spec, written)) client_.intake.spend(work);
    client_.notes.stop(began, spec, request);
}

// SUBSCRIBE and its kin answer with notices, which no CLIENT REPLY silences.
void Session::run_part(const Queued& part, resp::ReplyWriter& out, bool silent) {
    const auto& [spec, request, verdict, answer] = part;
    if (Authenticator::asks_password(*spec, request)) return authenticator_.auth_in_exec(part, out);
    if (spec->id == CommandId::Monitor)
        return out.error("ERR MONITOR isn't allowed for DENY BLOCKING client");
    if (spec->by != CommandClass::Message) return run_local(*this, *spec, request, out);
    if (!silent || !Subscriber::gives_notice(*spec)) return subscriber_.run_now(part, out);
    resp::ReplyWriter loud(client_.connection->out(), client_.version, &door_.recorder);
    subscriber_.run_now(part, loud);
}

// A client that has closed only its own side still receives its replies. But a command that waits
// for the end of a pause is dropped, as in Redis, because the client may have sent it elsewhere
// meanwhile.
void Session::on_end_of_stream() {
    finish();
    unblock(client_, false);
}

void Session::finish() {
    postponed_.give_up();
    client_.finish();
}

void Session::on_end() {
    authenticator_.end();
    transaction_.discard();
    postponed_.give_up();
    drop_wait(client_);
    door_.monitors.remove(client_);
    client_.intake.end();
    // Not inside a callback of the connection, which the session owns.
    door_.shard.post(client_.while_alive([this] { door_.self.remove(client_.id); }));
}

void Session::reset() {
    client_.version = resp::ProtocolVersion::Resp2;
    client_.database = 0;
    client_.name.clear();
    client_.mode.turn_on();
    subscriber_.leave_all();
    door_.monitors.remove(client_);
    authenticator_.reset();
    transaction_.discard();
}

bool Session::idle() const {
    return !subscriber_.subscribed() && !client_.monitoring && client_.replies.empty() &&
           !client_.intake.holds(Hold::Pause) && !client_.intake.holds(Hold::Exec);
}

// What Redis counts of its own buffers is 0 here.
std::string Session::describe() const {
    const Instant now = door_.now();
    const auto whole_seconds = [](Duration d) {
        return std::to_string(std::chrono::duration_cast<std::chrono::seconds>(d).count());
    };
    using enum pubsub::Kind;
    const auto sizes = [this](pubsub::Kind kind) {
        return std::to_string(subscriber_.count(kind));
    };
    std::string flags = subscriber_.subscribed() ? "P" : "";
    if (client_.monitoring) flags += "O";
    if (transaction_.open()) flags += "x";
    if (client_.intake.holds(Hold::Pause) ||
        (!client_.replies.empty() && client_.intake.holds(Hold::Answer) && last_command_ &&
         last_command_->flags & resp::kBlocking))
        flags += "b";
    if (client_.ending) flags += "c";
    const std::string unsent = std::to_string(client_.connection->unsent());
    return "id=" + std::to_string(client_.id) + " addr=" + client_.connection->peer().address +
           " laddr=" + door_.self.address().describe() + " fd=0 name=" + client_.name +
           " age=" + whole_seconds(now - began_) + " idle=" + whole_seconds(now - client_.active) +
           " flags=" + (flags.empty() ? "N" : flags) + " db=" + std::to_string(client_.database) +
           " sub=" + sizes(Channel) + " psub=" + sizes(Pattern) + " ssub=" + sizes(Shard) +
           " multi=" + (transaction_.open() ? std::to_string(transaction_.queued().size()) : "-1") +
           " qbuf=" + std::to_string(query_bytes_) +
           " qbuf-free=0 argv-mem=0 multi-mem=" + std::to_string(transaction_.queued_bytes()) +
           " rbs=0 rbp=0 obl=" + unsent + " oll=0 omem=" + unsent + " tot-mem=" + unsent +
           " events=r cmd=" + (last_command_ ? std::string(last_command_->name) : "NULL") +
           " user=" + authenticator_.user() +
           " redir=-1 resp=" + std::to_string(static_cast<int>(client_.version)) + "\n";
}

}  // namespace asterias::edge_resp
