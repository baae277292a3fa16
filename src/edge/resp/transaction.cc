#include "edge/resp/transaction.h"

#include <algorithm>
#include <array>

#include "edge/resp/admin.h"
#include "edge/resp/span.h"
#include "edge/resp/subscriber.h"

namespace asterias::edge_resp {

using resp::CommandClass;
using resp::CommandId;

namespace {

// Answers of an EXEC that this node gives from what it knows: transaction-local-bytes-max. The
// last may be beyond it.
constexpr size_t kLocalBytesMax = 8 * 1024 * 1024;

// Commands about the node that EXEC runs in one go: transaction-local-commands-max.
constexpr size_t kLocalCommandsMax = 64;
constexpr size_t kWatchedMax = 1000;                  // watched-keys-max
constexpr size_t kWatchedBytesMax = 4 * 1024 * 1024;  // watched-keys-bytes-max

std::string too_long(size_t bytes_max) {
    return "ERR the transaction is too large: it may have at most " +
           std::to_string(edge::kTransactionCommandsMax) + " commands, and " +
           std::to_string(bytes_max) +
           " bytes in total (transaction-commands-max, transaction-bytes-max)";
}

constexpr std::string_view kTooMuchAboutNode =
    "ERR the transaction may have at most 64 commands about the node "
    "(transaction-local-commands-max)";
constexpr std::string_view kTooManyWatched =
    "ERR a connection may watch at most 1000 keys, and 4 MiB in total (watched-keys-max, "
    "watched-keys-bytes-max)";
constexpr std::string_view kNotInTransaction = "ERR Command not allowed inside a transaction";

// Redis refuses these commands with kNotInTransaction, whatever else is wrong with them.
bool never_queued(const resp::Request& request) {
    return std::ranges::any_of(std::array{"shutdown", "psync", "sync"}, [&](const char* name) {
        return resp::equals_ignoring_case(name, request[0].view());
    });
}

size_t content_bytes(const kv::Command& command) {
    size_t bytes = 0;
    for (const auto* list : {&command.keys, &command.values})
        for (const auto& piece : *list)
            bytes += piece.size();
    return bytes;
}

// The reply to an EXEC: one part for each queued command, in their order.
struct Plan {
    // Of the store's reply; or an error of shape; or a command for the session to run when the
    // store has done the rest.
    struct Stored {
        Show show;
        const resp::CommandSpec* spec;
    };
    struct NotRun {
        std::string text;
        const resp::CommandSpec* spec;
    };
    using Part = std::variant<Stored, NotRun, Queued>;
    std::vector<Part> parts;
    Duration sleep{};  // of DEBUG SLEEP in it
    bool has_local = false;
    size_t local_bytes = 0;  // of those for the session
    Shown shown;
};

// Makes of what is queued and watched one command, empty (an empty batch) when the store need not
// be asked, and the plan of the reply.
struct Prepared {
    kv::Command command;
    Plan exec;
};
// Refused as a whole if it is longer than `content_bytes_max`: RESTORE holds more than it said.
std::variant<Prepared, Refused> prepare(std::vector<Watched> keys, std::vector<Queued> commands,
                                        uint16_t database, const TranslateLimits& limits,
                                        size_t content_bytes_max) {
    size_t content = 0;
    Prepared prepared;
    auto& [command, exec] = prepared;
    command.op = kv::Op::Batch;
    for (auto& watched : keys) {
        kv::Command same;
        same.op = kv::Op::IfVersion;
        same.database = watched.database;
        same.number = watched.version;
        same.keys.push_back(std::move(watched.key));
        command.batch.push_back(std::move(same));
    }
    for (auto& queued : commands) {
        if (queued.spec->by == CommandClass::Span) {
            auto flush = translate_span(*queued.spec, queued.request, database);
            if (auto* refused = std::get_if<Refused>(&flush)) {
                exec.parts.emplace_back(Plan::NotRun{std::move(refused->text), queued.spec});
                continue;
            }
            exec.parts.emplace_back(Plan::Stored{Show::AsIs, queued.spec});
            command.batch.push_back(std::move(std::get<SpanAsked>(flush).command));
            continue;
        }
        if (queued.spec->by != CommandClass::Keyed) {
            // SELECT applies to the commands behind it. The session itself changes at the end.
            if (queued.spec->id == CommandId::Select) {
                const auto number = resp::database_argument(queued.request[1], limits.databases);
                if (const auto* n = std::get_if<int64_t>(&number))
                    database = static_cast<uint16_t>(*n);
            }
            exec.has_local = true;
            exec.sleep += sleep_of(*queued.spec, queued.request);
            exec.local_bytes += queued.bytes();
            exec.parts.emplace_back(std::move(queued));
            continue;
        }
        auto translated = translate(*queued.spec, queued.request, database, limits);
        if (auto* refused = std::get_if<Refused>(&translated)) {
            exec.parts.emplace_back(Plan::NotRun{std::move(refused->text), queued.spec});
            continue;
        }
        auto& t = std::get<Translated>(translated);
        content += content_bytes(t.command);
        if (content > content_bytes_max) return Refused{too_long(content_bytes_max)};
        exec.parts.emplace_back(Plan::Stored{t.show, queued.spec});
        command.batch.push_back(std::move(t.command));
    }
    return prepared;
}

// True for commands that only return information. If the replies of a transaction are too long,
// these are refused. All others run in any case.
bool only_tells(const resp::CommandSpec& spec) {
    switch (spec.id) {
        case CommandId::Auth:
        case CommandId::Select:
        case CommandId::Hello:
        case CommandId::ClientSetName:
        case CommandId::ClientKill:
        case CommandId::ClientPause:
        case CommandId::ClientUnpause:
            return false;
        default:
            return spec.by != CommandClass::Message || spec.container == CommandId::PubSub;
    }
}

// An EXEC on its way. Its reply is written in steps if a part has to wait.
class Exec final : public Pending {
public:
    Exec(Client& client, Plan plan) : door_(client.door), client_(client), plan_(std::move(plan)) {}

    bool write(Slot& slot) override;
    Queued* asking() override { return &std::get<Queued>(plan_.parts[next_]); }

private:
    bool begin(resp::ReplyWriter& out, const kv::Reply& reply);
    bool write_parts(resp::ReplyWriter& out, const kv::Reply& reply, bool silent,
                     uint64_t whole_micros);

    DoorParts& door_;
    Client& client_;
    Plan plan_;
    bool begun_ = false;
    size_t next_ = 0, next_stored_ = 0;
    size_t written_ = 0;  // bytes, by the parts that are not for the store
};

bool Exec::write(Slot& slot) {
    Replies& replies = client_.replies;
    if (const Duration sleep = std::exchange(plan_.sleep, {}); sleep > Duration::zero()) {
        client_.after(std::min(sleep, kSleepMost), [&replies] { replies.wake(replies.first()); });
        return false;
    }
    resp::ReplyWriter out = replies.writer(slot);
    if (!write_parts(out, slot.reply, slot.silent, client_.notes.micros_since(slot.noted.began))) {
        slot.version = out.version();  // a HELLO in it may have changed that
        return false;
    }
    if (plan_.has_local) client_.intake.release(Hold::Answer);
    return true;
}

// Returns false if the reply is complete, because the transaction did not run.
bool Exec::begin(resp::ReplyWriter& out, const kv::Reply& reply) {
    if (reply.kind == kv::Reply::Kind::Array) door_.monitors.show(plan_.shown.queued);
    door_.monitors.show(plan_.shown.itself);
    if (reply.kind != kv::Reply::Kind::Array) {
        reply.kind == kv::Reply::Kind::Nil ? out.null_array() : write_reply(out, reply, Show::AsIs);
        return false;
    }
    out.array(plan_.parts.size());
    client_.pushes.hold();  // messages that the transaction publishes to its own connection
    return true;
}

// The store runs its commands in one step, so each of them is recorded with the time of the whole
// step. Returns false if it has to wait for the reply to one part; the next call continues there.
bool Exec::write_parts(resp::ReplyWriter& out, const kv::Reply& reply, bool silent,
                       uint64_t whole_micros) {
    if (!std::exchange(begun_, true) && !begin(out, reply)) return true;
    for (; next_ < plan_.parts.size(); ++next_) {
        auto& part = plan_.parts[next_];
        if (const auto* stored = std::get_if<Plan::Stored>(&part)) {
            CHECK(next_stored_ < reply.items.size(), "a batch answers each of its commands");
            const kv::Reply& one = reply.items[next_stored_++];
            door_.recorder.ran(*stored->spec, whole_micros, one.kind == kv::Reply::Kind::Error);
            write_reply(out, one, stored->show);
        } else if (const auto* not_run = std::get_if<Plan::NotRun>(&part)) {
            door_.recorder.ran(*not_run->spec, 0, true);
            out.error(not_run->text);
        } else {
            auto& queued = std::get<Queued>(part);
            if (written_ > kLocalBytesMax && only_tells(*queued.spec)) {
                out.error(
                    "ERR not executed: the replies before it are too long "
                    "(transaction-local-bytes-max)");
                continue;
            }
            if (!ask_listeners(client_, queued, true)) return false;
            const size_t before = out.size();
            const auto began = client_.notes.start(*queued.spec);
            client_.dispatcher.run_part(queued, out, silent);
            client_.notes.stop(began, *queued.spec, queued.request,
                               sleep_of(*queued.spec, queued.request));
            written_ += out.size() - before;
        }
    }
    client_.pushes.release();
    return true;
}

}  // namespace

// A WATCH whose versions are asked for.
class Transaction::Watch final : public Pending {
public:
    Watch(Transaction& transaction, const kv::Command& command)
        : transaction_(transaction), keys_(command.keys), database_(command.database) {}

    Next take(kv::Reply& reply, const execute::Listing*) override {
        transaction_.watched(keys_, database_, reply);
        transaction_.client_.intake.release(Hold::Answer);
        return Next::Reply;
    }

private:
    Transaction& transaction_;
    const std::vector<Bytes> keys_;
    const uint16_t database_;
};

void Transaction::refuse(std::string_view text) {
    if (state_.open) state_.failed = true;
    client_.replies.error(text);
}

void Transaction::refuse_shape(const resp::Request& request, std::string_view text) {
    if (state_.open && never_queued(request)) text = kNotInTransaction;
    if (!resp::equals_ignoring_case(request[0].view(), "exec")) return refuse(text);
    discard();
    client_.replies.error("EXECABORT Transaction discarded because of: " +
                          std::string(text.substr(text.find(' ') + 1)));
}

void Transaction::run(const resp::CommandSpec& spec, const resp::Request& request) {
    switch (spec.id) {
        case CommandId::Multi:
            if (state_.open) return client_.replies.error("ERR MULTI calls can not be nested");
            state_.open = true;
            return client_.replies.ok();
        case CommandId::Discard:
            if (!state_.open) return client_.replies.error("ERR DISCARD without MULTI");
            discard();
            return client_.replies.ok();
        case CommandId::Unwatch:
            forget_watched();
            return client_.replies.ok();
        case CommandId::Watch:
            if (state_.open) return client_.replies.error("ERR WATCH inside MULTI is not allowed");
            return watch(request);
        default:
            if (!state_.open) return client_.replies.error("ERR EXEC without MULTI");
            return exec(request);
    }
}

// A queued command is kept for as long as the client likes: it is charged to the door, and holds no
// read buffer that is much larger than itself.
void Transaction::queue(const resp::CommandSpec& spec, const resp::Request& request) {
    const bool reads_all =
        spec.by == CommandClass::Span && !(spec.flags & resp::CommandFlags::kWrite);
    if (reads_all || spec.id == CommandId::AsteriasRequest ||
        spec.id == CommandId::AsteriasRestore || spec.id == CommandId::ClientReply)
        return refuse("ERR '" + std::string(spec.name) + "' cannot be used inside MULTI");
    const size_t content = request.content_bytes();
    auto& t = state_;
    if (!t.failed) {
        if (t.queued.size() == edge::kTransactionCommandsMax ||
            t.content_bytes + content > bytes_max())
            return refuse(too_long(bytes_max()));
        if (door_.command_budget.refuses()) return refuse(execute::kBusyMemory);
        const bool local = spec.by == CommandClass::Local && work_of(door_, spec, 0) > 0;
        if (local && t.local_commands == kLocalCommandsMax) return refuse(kTooMuchAboutNode);
        t.local_commands += local;
        Queued queued{&spec, compacted(request)};
        door_.command_budget.charge(queued.bytes());
        t.bytes += queued.bytes();
        t.content_bytes += content;
        t.queued.push_back(std::move(queued));
    }
    client_.notes.drop();  // it runs with EXEC
    client_.replies.now([](resp::ReplyWriter& out) { out.simple("QUEUED"); });
}

void Transaction::discard() {
    door_.command_budget.release(state_.bytes + state_.watched_bytes);
    state_ = {};
}

void Transaction::forget_watched() {
    auto& t = state_;
    door_.command_budget.release(std::exchange(t.watched_bytes, 0));
    t.watched.clear();
    t.watch_lost = false;
}

// Nothing behind it is read before the versions are known.
void Transaction::watch(const resp::Request& request) {
    kv::Command command;
    command.op = kv::Op::Version;
    command.database = client_.database;
    for (size_t i = 1; i < request.size(); ++i) {
        const Bytes key = request[i].compact();
        if (key.size() > door_.options.key_bytes_max)
            return client_.replies.error("ERR key is longer than key-bytes-max");
        const bool known = std::ranges::any_of(state_.watched, [&](const Watched& w) {
            return w.key == key && w.database == client_.database;
        });
        if (known) continue;
        if (state_.watched.size() + command.keys.size() == kWatchedMax)
            return client_.replies.error(kTooManyWatched);
        command.keys.push_back(key);
    }
    if (command.keys.empty()) return client_.replies.ok();
    if (state_.watched_bytes + content_bytes(command) > kWatchedBytesMax)
        return client_.replies.error(kTooManyWatched);
    if (door_.command_budget.refuses()) return client_.replies.error(execute::kBusyMemory);
    auto pending = std::make_unique<Watch>(*this, command);
    client_.intake.hold(Hold::Answer);
    client_.replies.send(std::move(command), Show::AsIs, 0, std::move(pending));
}

// What is watched is kept for as long as the client likes, so it is charged like what is queued.
void Transaction::watched(const std::vector<Bytes>& keys, uint16_t database, kv::Reply& reply) {
    if (client_.ended) return;
    if (reply.kind != kv::Reply::Kind::Array || reply.items.size() != keys.size()) {
        state_.watch_lost = true;
        return;
    }
    for (size_t i = 0; i < keys.size(); ++i) {
        const size_t bytes = sizeof(Watched) + keys[i].size();
        door_.command_budget.charge(bytes);
        state_.watched_bytes += bytes;
        state_.watched.push_back({keys[i], database, reply.items[i].integer});
    }
    reply = kv::Reply::ok();
}

// If the transaction has commands for the session itself, nothing behind EXEC is read before it is
// done, because they may change the meaning of later commands (SELECT).
void Transaction::exec(const resp::Request& request) {
    if (checks_passwords(request)) return;
    State t = std::exchange(state_, {});
    if (t.local_commands > 0) client_.intake.spend(t.local_commands * kWorkOfLocal);
    door_.command_budget.release(t.bytes + t.watched_bytes);
    Shown shown;
    if (door_.monitors.any()) shown = shown_exec(client_, t.queued, request);
    if (t.failed || t.watch_lost) door_.monitors.show(shown.itself);
    if (t.failed)
        return client_.replies.error("EXECABORT Transaction discarded because of previous errors.");
    if (t.watch_lost) return client_.replies.now([](resp::ReplyWriter& out) { out.null_array(); });
    auto prepared = prepare(std::move(t.watched), std::move(t.queued), client_.database,
                            door_.limits(), bytes_max());
    if (auto* refused = std::get_if<Refused>(&prepared))
        return client_.replies.error(refused->text);
    auto& [command, plan] = std::get<Prepared>(prepared);
    plan.shown = std::move(shown);
    plan.has_local ? client_.intake.hold(Hold::Answer) : client_.intake.release(Hold::Answer);
    const size_t held = plan.local_bytes + plan.shown.bytes();
    auto pending = std::make_unique<Exec>(client_, std::move(plan));
    if (!command.batch.empty())
        return client_.replies.send(std::move(command), Show::AsIs, held, std::move(pending));
    client_.notes.drop_arguments();      // its commands are logged, not EXEC
    Slot& slot = client_.replies.add();  // they run behind what was asked before
    slot.pending = std::move(pending);
    slot.reply.kind = kv::Reply::Kind::Array;
    slot.ready = true;
    if (client_.replies.size() == 1) client_.replies.write_ready();
}

// Checks the passwords in a transaction, one after the other, before any of its commands runs.
// Returns true if it has begun to check one; exec() is called again when the result is there.
bool Transaction::checks_passwords(const resp::Request& exec) {
    if (state_.failed || state_.watch_lost) return false;
    for (size_t i = 0; i < state_.queued.size(); ++i) {
        const Queued& queued = state_.queued[i];
        if (queued.verdict || !Authenticator::asks_password(*queued.spec, queued.request)) continue;
        auto given = authenticator_.credentials_of(*queued.spec, queued.request);
        auto* credentials = std::get_if<Authenticator::Credentials>(&given);
        if (!credentials) continue;  // the command reports the error when it runs
        waiting_exec_ = compacted(exec);
        client_.intake.hold(Hold::Exec);
        client_.notes.drop();
        authenticator_.check(*credentials, [this, i](Guard::Verdict verdict) {
            CHECK(i < state_.queued.size(), "nothing else is done while a password is checked");
            state_.queued[i].verdict = verdict;
            door_.shard.post(client_.while_alive([this] { exec_again(); }));
        });
        return true;
    }
    return false;
}

void Transaction::exec_again() {
    if (client_.ended) return;
    client_.intake.begin_command();
    client_.intake.release(Hold::Exec);
    client_.dispatcher.perform(resp::command_spec(CommandId::Exec),
                               std::exchange(waiting_exec_, {}));
    client_.ending ? client_.replies.write_ready() : client_.intake.regulate();
}

}  // namespace asterias::edge_resp
