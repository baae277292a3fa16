// facet/queue/orders.h: what a gateway and the store say to each other for a client of AMQP.
// 1. A gateway has one lease, its holder. Each of its connections and channels is a session of that
//    holder. The end of a session gives back its messages, and deletes its exclusive queues.
// 2. A session has one command with Orders under way. If the same sequence comes again, the store
//    does nothing, and repeats its results.
//    A command may have the Orders of several sessions, and answers each of them.
// 3. The store hands a message to a consumer by making it a claim of the consumer's session, under
//    the next number. A claim stays until a step settles it, so a gateway can fetch it again.
// 4. The bell of a session rings when it has new claims that it has not asked for. Its news are a
//    Report with all of these.
#pragma once

#include "base/time.h"
#include "core/store/calls.h"
#include "facet/queue/limits.def"
#include "facet/queue/message.h"
#include "proto/amqp/frame.h"

namespace asterias::queue {

using amqp::Checked, amqp::Code, amqp::fault;

enum class Call : int16_t {
#define ROWS_OF "facet/queue/commands.def"
#define CALL_ID(number, id) id = (number),
#include "facet/all/commands.def"
};
kv::Command command_of(Call call, std::vector<Bytes> words);

inline constexpr Duration kHolderTime = seconds(6);
inline constexpr size_t kHolderIdBytes = 8;
inline constexpr size_t kSessionIdBytes = 16;  // it begins with the id of its holder
// A session gets no more claims while so many lie beyond Orders::received.
inline constexpr uint64_t kWindow = 512;
inline constexpr uint64_t kSettledMax = 512;  // claims in one step
inline constexpr uint64_t kNone = UINT64_MAX;

// The bells of all sessions of a holder begin with the bell of the holder's id.
inline std::string bell_of_session(std::string_view id) { return std::string("s").append(id); }
// It rings when a queue gets ready messages after it had none, and with news when it has none left.
inline std::string bell_of_queue(std::string_view name) { return std::string("q").append(name); }

enum class Verb : uint8_t {
    Nothing,
    Open,             // name: a virtual host
    DeclareQueue,     // name, arguments; the result has the numbers of messages and consumers
    DeleteQueue,      // name; the result has the number of messages
    Purge,            // likewise
    DeclareExchange,  // name, arguments; other: the type
    DeleteExchange,   // name
    Bind,             // name: the exchange; other: the destination; key, arguments
    Unbind,           // likewise
    Publish,          // name: the exchange; key, keys, content, priority, ttl_ms, delay_ms, dedup
    Get,              // name; the result has the number of the claim, and of the messages left
    Consume,          // name, priority; number: the consumer's, above 0; count: its prefetch
    Cancel,           // number
    // These four settle `count` claims, from `number` on.
    Ack,
    Reject,
    Requeue,
    Return,  // as Requeue, but the client has not seen them
    Limit,   // count: the prefetch of the whole session
    Flow,    // count: 0 pauses the session
    Close,
};

namespace flag {
inline constexpr uint16_t kPassive = 1, kDurable = 2, kExclusive = 4, kAutoDelete = 8;
inline constexpr uint16_t kInternal = 16, kIfUnused = 32, kIfEmpty = 64, kToExchange = 128;
inline constexpr uint16_t kNoAck = 256, kMandatory = 512;
inline constexpr uint16_t kNamedByServer = 1024;
inline constexpr uint16_t kAnyPriority = 2048;  // whatever x-max-priority the queue has
inline constexpr uint16_t kAwaitsReply = 4096;  // its reply-to names a queue of direct reply-to
inline constexpr uint16_t kHasCopies = 8192;    // it has the header CC
}  // namespace flag

// Its names are full names (names.h).
struct Step {
    Verb verb = Verb::Nothing;
    uint16_t flags = 0;
    Bytes name{}, other{}, key{};
    Bytes arguments{};  // a table
    uint64_t number = 0, count = 0;
    int64_t priority = 0;
    uint64_t ttl_ms = kNone, delay_ms = 0;
    Bytes dedup{};
    std::vector<Bytes> keys{};  // further routing keys
    Content content{};

    bool has(uint16_t flag) const { return flags & flag; }
    size_t bytes() const;
    WIRE_FIELDS(verb, flags, name, other, key, arguments, number, count, priority, ttl_ms, delay_ms,
                dedup, keys, content)
};

inline size_t Step::bytes() const {
    size_t sum = sizeof(Step) + name.size() + other.size() + key.size() + arguments.size();
    for (const Bytes& further : keys)
        sum += sizeof(Bytes) + further.size();
    return sum + content.bytes();
}

struct Orders {
    Bytes session;
    Bytes connection{};  // the session that owns exclusive queues
    uint64_t sequence = 0;
    bool may_open = false;   // no earlier orders of the session are known to have run
    bool is_atomic = false;  // if a step fails, the reply is an error, and nothing is done
    uint64_t received = 1;   // the first claim that the gateway has not taken
    uint64_t oldest = 1;     // no claim before this one is left
    bool wants_claims = false;
    std::vector<Step> steps{};

    WIRE_FIELDS(session, connection, sequence, may_open, is_atomic, received, oldest, wants_claims,
                steps)
};

// These two codes of a Publish close no channel.
inline constexpr Code kUnroutable = Code::NoRoute, kQueueFull = Code::ContentTooLarge;

// A step that has succeeded with two zeros and no text has none. The text of a Get or a Consume
// that has succeeded is the x-consumer-timeout of its queue in decimal digits, if there is one.
struct Outcome {
    uint64_t step = 0;
    Code code = Code::Success;
    uint64_t first = 0, second = 0;
    Bytes text{};

    bool is_fatal() const {
        return code != Code::Success && code != kUnroutable && code != kQueueFull;
    }
    WIRE_FIELDS(step, code, first, second, text)
};

struct Claim {
    uint64_t number = 0;
    uint64_t consumer = 0;      // 0 for Verb::Get
    bool is_counted = false;    // against the prefetch
    bool is_cancelled = false;  // it is no message, but says that the consumer is gone
    Message message{};

    WIRE_FIELDS(number, consumer, is_counted, is_cancelled, message)
};

struct Report {
    // The steps behind these did not run, because a step has failed or the command was large.
    uint64_t steps_run = 0;
    std::vector<Outcome> outcomes{};
    std::vector<Claim> claims{};  // with their contents, from Orders::received on
    uint64_t next_claim = 1;      // the first that does not exist yet

    WIRE_FIELDS(steps_run, outcomes, claims, next_claim)
};

inline constexpr std::string_view kSessionLost = "NOLEASE this session of AMQP has ended";
inline constexpr std::string_view kOrdersPutOff =
    "TRYAGAIN nothing was done: other sessions have filled the command";
// Atomic orders are alone in their command. Its error is this word, the code in three digits, a
// blank and the text.
inline constexpr std::string_view kFaultPrefix = "AMQP ";

}  // namespace asterias::queue
