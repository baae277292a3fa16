#include "edge/resp/call_connection.h"

#include "service/execute/fingerprint.h"

namespace asterias::edge_resp {
namespace {

constexpr std::string_view kEnded =
    "UNKNOWN the command may or may not take effect: CLIENT KILL ended it, or the node is stopping";

Bytes encoded(const edge::Call& call) {
    Chain all;
    resp::ReplyWriter out(all, resp::ProtocolVersion::Resp2);
    if (call.transaction) all.append("MULTI\r\n");
    for (const resp::Request& command : call.commands) {
        out.array(command.size());
        for (const Bytes& argument : command)
            out.bulk(argument);
    }
    if (call.transaction) all.append("EXEC\r\n");
    return all.flatten();
}

kv::Command with_version(kv::Command command, std::optional<int64_t> condition) {
    kv::Command all{.op = kv::Op::Batch};
    kv::Command version{.op = kv::Op::Version, .database = command.database, .keys = command.keys};
    all.batch.reserve(condition ? 3 : 2);
    if (condition) {
        kv::Command& same = all.batch.emplace_back(version);
        same.op = kv::Op::IfVersion;
        same.number = *condition;
    }
    all.batch.push_back(std::move(command));
    all.batch.push_back(std::move(version));
    return all;
}

}  // namespace

CallConnection::CallConnection(port::Shard& shard, edge::Call call, edge::Answered done)
    : shard_(shard), call_(std::move(call)), done_(std::move(done)), unread_(encoded(call_)) {
    if (call_.transaction) replies_due_ = call_.commands.size() + 2;
    call_.commands = std::vector<resp::Request>();
}

CallConnection::~CallConnection() {
    read_replies();
    if (done_) done_(edge::Answer::error(kEnded));
}

edge::GiveUp CallConnection::give_up() {
    return [self = anchor_.weak()] {
        if (!self.get()) return;
        self.get()->given_up_ = true;
        self.get()->advance_soon();
    };
}

void CallConnection::prepare(kv::Command& command) {
    batch_replies_ = call_.wants_version ? 2 : command.batch.size();
    if (call_.wants_version) command = with_version(std::move(command), call_.if_version);
    command.trace = call_.trace;
    if (!call_.once.client.empty()) command.request = call_.once;
}

void CallConnection::conclude(execute::Outcome& outcome) {
    if (!outcome.listing) answer_.evidence = outcome.evidence;
    kv::Reply& reply = outcome.reply;
    if (batch_replies_ == 0 || reply.kind != kv::Reply::Kind::Array) return;
    // Two requests with the same key and fingerprint receive the same stored reply.
    if (reply.items.size() != batch_replies_ ||
        (call_.wants_version && reply.items[1].items.size() != 1)) {
        reply = kv::Reply::error(execute::kKeyReused);
    } else if (call_.wants_version) {
        answer_.version = reply.items[1].items[0].integer;
        reply = kv::Reply(std::move(reply.items[0]));
    }
}

void CallConnection::start(port::ConnectionHandler& handler) {
    handler_ = &handler;
    advance_soon();
}

Chain& CallConnection::out() {
    advance_soon();
    return out_;
}

void CallConnection::pause_reading(bool paused) {
    paused_ = paused;
    if (!paused) advance_soon();
}

void CallConnection::advance_soon() {
    if (std::exchange(posted_, true)) return;
    shard_.post([self = anchor_.weak()] {
        if (self.get()) self.get()->advance();
    });
}

void CallConnection::advance() {
    posted_ = false;
    read_replies();
    if (handler_ && !paused_ && !unread_.empty())
        unread_ = unread_.suffix(handler_->on_data(unread_).bytes);
    read_replies();
    if (handler_ && unread_.empty() && (given_up_ || !done_))
        std::exchange(handler_, nullptr)->on_end_of_stream();
}

// A session writes whole scalars, so the parser leaves nothing unconsumed.
void CallConnection::read_replies() {
    if (out_.empty()) return;
    const Bytes written = out_.flatten();
    out_.clear();
    for (size_t at = 0; done_ && at < written.size();) {
        auto parsed = parser_.next(written, at);
        if (auto* error = std::get_if<resp::ProtocolError>(&parsed))
            return std::exchange(done_, nullptr)(edge::Answer::error("UNKNOWN " + error->text));
        auto* reply = std::get_if<resp::Value>(&parsed);
        if (!reply) return;
        const bool last = ++replies_ == replies_due_;
        if (!last && !reply->is_error()) continue;
        // The first error of a transaction ends it, and says more than EXECABORT would.
        if (!last && replies_ > 1) answer_.refused_at = replies_ - 2;
        answer_.reply = std::move(*reply);
        unread_ = {};
        std::exchange(done_, nullptr)(std::move(answer_));
    }
}

}  // namespace asterias::edge_resp
