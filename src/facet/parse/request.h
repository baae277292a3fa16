// facet/parse/request.h: what the parser of a command is given, and what it returns.
#pragma once

#include <optional>
#include <string>
#include <variant>

#include "core/store/command.h"
#include "core/store/evaluation.h"
#include "proto/resp/arguments.h"
#include "proto/resp/command_table.h"

namespace asterias::kv {

// How a reply is shown, where the command asks for another form than the store answers in.
enum class Show : uint8_t {
    AsIs,
    Seconds,  // a positive integer of milliseconds, rounded to the nearest second as TTL of Redis
    Flag,     // 1 for OK, 0 for nil
    Map,      // an array of keys and values in turn
    BusyKey,  // nil: RESTORE found the key
    Text,     // of RESP3, verbatim
    BusyOrWrong,   // 1: so it did; else its payload was wrong, which Redis looks at behind that
    LeaseTime,     // the answer to a kv::LeaseStep: the time left, or an error
    InstanceTime,  // the same, for the lease of an instance of a service
};

struct Translated {
    Command command;
    Show show = Show::AsIs;
};
struct Refused {
    std::string text;  // a whole error reply; nothing was done
    errors::Kind kind = errors::None;

    Reply reply() const { return Reply::error(Bytes::copy(text), kind); }
};

// In bytes, of each key and value; beyond them Refused names the option.
struct TranslateLimits {
    size_t key_bytes_max, value_bytes_max;
    uint16_t databases;
    uint32_t script_timeout_ms = 1000;
    bool reads_only = false;    // the user, whose scripts then may only read
    std::string_view rights{};  // of its scripts, as users::encode() makes them; empty for all
    // The user, for whom a flow runs its steps later.
    std::string_view user{};
    uint64_t user_serial = 0;
    uint16_t application = 0;  // the user's database 0, if the user is an application

    // Returns the database that a valid number names for a client that is in `present`.
    uint16_t database_named(int64_t number, uint16_t present) const {
        return databases == 1 ? present : static_cast<uint16_t>(application ^ number);
    }
};

using Translation = std::variant<Translated, Refused>;

// A command as a client sent it. The number of its words fits the row.
struct CommandWords {
    const resp::CommandSpec& spec;
    const resp::Request& words;
    uint16_t database;
    const TranslateLimits& limits;

    // An operation on the key words[1].
    Translated on_key(Op op, Show show = Show::AsIs) const {
        Translated made{{.op = op, .database = database}, show};
        made.command.keys.assign(1, words[1]);
        return made;
    }
    // The same with all words from `first_value` on as its values, built where it is returned.
    Translation on_key_with(Op op, size_t first_value, int64_t number = 0) const;
    // An operation on `count` keys from words[first] on.
    Translated on_keys(Op op, size_t first, size_t count) const;
};

// The keys of the command, and all other arguments as they are: an Op::Call.
Translation as_call(const CommandWords& asked);

// Sets the flags and the number that stand for the expiry.
void set_expiry(Command& command, const resp::Expiry& expiry, Verb verb = Verb::Set);

// The error, if the arguments were wrong.
template <typename Options>
std::optional<Refused> refusal(std::variant<Options, resp::ArgumentError>& parsed) {
    auto* error = std::get_if<resp::ArgumentError>(&parsed);
    return error ? std::optional(Refused{std::move(error->text)}) : std::nullopt;
}

// How a command runs other commands as its steps, as a script does.

// The commands of one evaluation, each of which sees the writes of those before it.
class Sequence {
public:
    virtual Translation translate(const CommandWords& asked) = 0;
    // Throws Aborted if the evaluation exceeds a limit.
    virtual Reply run(const Translated& translated) = 0;
    virtual void publish(Published message) = 0;
    // The state with all writes so far. A record that is put here stays, whatever the reply is.
    virtual Layer& records() = 0;

protected:
    ~Sequence() = default;
};

}  // namespace asterias::kv
