// edge/shared/client.h: a client of any door, as the gateway sees it: who it is, what it has
// chosen, and where its replies go. Most doors use Gateway::run(), which makes a client for each
// call. A door whose connections have state and many commands under way derives its own.
// Threading: one shard. A client is destroyed before its gateway.
#pragma once

#include <array>
#include <memory>
#include <string>

#include "edge/shared/commands/consistency.h"
#include "edge/shared/pause.h"
#include "edge/shared/records/recorder.h"
#include "edge/shared/request.h"
#include "edge/shared/users/logins.h"

namespace asterias::edge {

// A command that needs several answers of the store, such as BLPOP or SCAN. It begins when all
// earlier commands of its client are answered, and no later one begins before it has ended.
class Steps {
public:
    virtual ~Steps() = default;
    virtual void begin() = 0;
    // Receives an answer of the store. Returns true if `reply` is now the reply of the command.
    virtual bool take(kv::Reply& reply, const execute::Listing* listing) = 0;
    // True if the command may wait for ever.
    virtual bool blocks() const { return false; }

    uint32_t tag = 0;                  // set by the door, for Client::ask()
    std::optional<Instant> restarted;  // the time before this does not count for the slow log
};

// A command that waits for a change of keys.
class Blocked {
public:
    // Its client has ended.
    virtual void drop() = 0;
    // Ends it with this reply, or with that of a time-out. Returns false if that is not possible
    // now. May destroy this object.
    virtual bool unblock(std::optional<kv::Reply> reply) = 0;
    // False while the store owes it an answer.
    virtual bool is_resting() const { return true; }

protected:
    ~Blocked() = default;
};

class Client {
public:
    // What CLIENT LIST and MEMORY STATS show of the connection.
    struct Details {
        int protocol = 3;
        std::array<size_t, pubsub::kLastKind> subscriptions{};
        std::optional<size_t> queued;  // commands, if a transaction is open
        size_t queued_bytes = 0, query_bytes = 0;
        size_t request_bytes = 0, reply_bytes = 0, unsent_bytes = 0;
        std::string_view tracking_flags{};
        int64_t redirect = -1;

        bool subscribed() const { return subscriptions != Details().subscriptions; }
    };

    explicit Client(Gateway& owner);
    Client(const Client&) = delete;
    virtual ~Client();

    Logins logins() const;
    port::Address local_address() const;
    std::string_view mode_name() const { return follows_slots ? "cluster" : "standalone"; }
    // The error if the user may not run the command, or if an argument is too long. The audit log
    // records a refusal, and the command of an administrator.
    std::optional<std::string> refusal(const resp::CommandSpec& spec,
                                       const resp::Request& request) const;
    // Starts a command that needs the store or other shards; its reply comes through one of the
    // methods below. Returns false, and does nothing, for any other command.
    bool start(const resp::CommandSpec& spec, const resp::Request& request);
    // The first reply to a numbered request is final, so such a request cannot wait.
    bool may_block(const resp::CommandSpec& spec, const kv::Command& command) const {
        return spec.flags & resp::kBlocking && may_wait && command.request.client.empty();
    }
    // Sends a command to the store, with the deadline of the gateway. on_outcome() receives `tag`
    // and the answer. The command and `held` further bytes are charged until then. A read is the
    // leader's, whatever was chosen, unless it `may_be_stale`.
    void execute(uint32_t tag, kv::Command&& command, size_t held, bool may_be_stale = false);
    // Counts the work on so many bytes against `share`.
    void spend(size_t bytes);
    // `command` no longer waits.
    void end_wait(const Blocked* command);
    // Ends at once. The client is destroyed later, never inside this call.
    void end();
    // Wraps a callback, so that it does nothing once this client is destroyed.
    template <typename Action>
    auto while_alive(Action action) const {
        return [self = anchor.weak(), action](auto... arguments) {
            if (self.get()) action(std::move(arguments)...);
        };
    }
    void after(Duration delay, std::function<void()> action) const;

    // The door's part. One of these four answers the present command.
    virtual void refuse(std::string_view error) = 0;
    virtual void refuse_busy() { refuse(execute::kBusyMemory); }
    virtual void send(kv::Command&& command, Show show) = 0;
    virtual void begin(std::unique_ptr<Steps> steps, Show show) = 0;
    // As execute(), for Steps.
    virtual void ask(uint32_t tag, kv::Command&& command, size_t held) {
        execute(tag, std::move(command), held);
    }
    virtual void on_outcome(uint32_t tag, execute::Outcome&& outcome) = 0;
    // The answer that ask_listeners() or ask_shards() did not have at once.
    virtual void on_answer(kv::Reply reply) = 0;
    // The end of a wait for a pause, for ReplyBudget, and for TurnBudget.
    virtual void resume(const resp::CommandSpec& spec, resp::Request&& request) = 0;
    virtual void on_room() = 0;
    virtual void on_turn() = 0;
    virtual void on_end() = 0;
    // The rights of its user may have changed. It ends if it has subscriptions beyond them.
    virtual void on_rights() {}
    virtual std::string_view door_name() const { return "resp"; }  // a literal
    virtual const port::PeerIdentity& peer() const = 0;
    virtual Details details() const { return {}; }

    Gateway& gateway;
    const uint64_t id;
    User user{kDefaultUser};
    bool is_logged_in = true;        // else `user` means nothing
    bool is_changing_users = false;  // until its ACL command is answered
    std::string name;
    uint16_t database = 0;
    bool may_wait = true;         // false: BLPOP answers at once
    bool keeps_cursor = false;    // the cursor of a SCAN stays valid when the next one is used
    bool follows_slots = false;   // it has come to the port for cluster clients
    bool reads_anywhere = false;  // READONLY: its reads are not redirected
    bool monitoring = false;      // set by Monitors
    bool ending = false;          // it sends no more commands, and waits for no element
    bool ended = false;           // set by end()
    const Instant began;
    Instant active = began;  // when the last command came
    const resp::CommandSpec* last_command = nullptr;
    size_t share = 0;  // of TurnBudget: what it may still spend in this turn
    Blocked* wait = nullptr;
    std::unique_ptr<Queued> waits_with;  // the command of `wait`, for a change of rights
    Consistency consistency;
    Notes notes;
    Postponed postponed{*this};
    Anchor<Client> anchor{*this};

private:
    void start_on_keys(const resp::CommandSpec& spec, const resp::Request& request,
                       kv::ClientRequest* identity, Bytes fence = {});
    void start_fenced(const resp::Request& request, kv::ClientRequest* identity);
    std::optional<std::string> redirect(const kv::Command& command) const;
    void start_numbered(const resp::Request& request);
    void start_with_choice(const resp::Request& request);
    const resp::CommandSpec* admit_wrapped(const resp::Request& inner);

    // Set while the command inside ASTERIAS.WITH starts.
    const Consistency::WishPtr* request_wish_ = nullptr;
};

}  // namespace asterias::edge
