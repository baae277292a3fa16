// facet/mqtt/calls.h: what doors and operators say to the store of MQTT, and its replies.
// 1. A door is a holder with a lease. Each of its connections is a link, which owns a session
//    until another link connects with the same client id.
// 2. A holder has one Orders under way. It may repeat them, and then receives the same Report.
//    The reply is nil if the store has ended the holder.
// 3. The bell of a holder names the links that should fetch. Without news, all should.
#pragma once

#include "base/time.h"
#include "core/store/calls.h"
#include "facet/mqtt/limits.def"
#include "proto/mqtt/replies.h"

namespace asterias::mqtt {

// The holder of all feeds. The link of a feed is its session.
inline constexpr uint64_t kFeeder = 1;

// FrugalOrders pass a full disk or quota, and refuse new messages.
enum class Call : int16_t {
#define ROWS_OF "facet/mqtt/commands.def"
#define CALL_ID(number, id) id = (number),
#include "facet/all/commands.def"
};

auto command_of(Call call, const auto& argument) {
    return kv::typed_call(kv::Facet::Mqtt, call, argument);
}

// The id of a lease is one of these letters, and then a number in decimal digits or a topic.
enum class Lease : char { Holder = 'h', Expiry = 'e', Will = 'w', Sweep = 's', Retained = 'r' };
inline std::string lease_of(Lease kind, uint64_t number) {
    return std::to_underlying(kind) + std::to_string(number);
}
// A prefix, because long news take several bells.
inline std::string bell_of(uint64_t holder) { return std::to_string(holder) + "."; }

struct News {
    std::vector<uint64_t> links{};

    WIRE_FIELDS(links)
};

// The reply is Pages with the feeds.
struct Hold {
    uint64_t holder = 0, node = 0;

    WIRE_FIELDS(holder, node)
};

enum class Verb : uint8_t {
    Connect,      // name: the client id; message: the will; number: its delay
    Disconnect,   // is_clean: the will is discarded
    Publish,      // number: the packet id
    Release,      // PUBREL has come for the packet id `number`
    Subscribe,    // name: the filter, as for the next two
    Unsubscribe,  //
    Replay,       // puts further retained messages into the inbox
    Receive,      // PUBREC has come for the entry `number`
    Settle,       // removes `count` entries from `number` on
};

struct Step {
    Verb verb{};
    uint64_t link = 0, session = 0, number = 0, count = 0;
    std::string name{}, user{};
    std::optional<Message> message{};
    Options options{};
    uint32_t expiry_s = 0;
    bool is_clean = false;
    bool may_take_any = false;  // also the session of another user

    size_t bytes() const { return sizeof(Step) + name.size() + (message ? message->bytes() : 0); }
    WIRE_FIELDS(verb, link, session, number, count, name, user, message, options, expiry_s,
                is_clean, may_take_any)
};

struct Orders {
    uint64_t holder = 0, sequence = 0;
    std::vector<Step> steps{};

    WIRE_FIELDS(holder, sequence, steps)
};

struct Subscribed {
    std::string filter{};
    Options options{};
    bool is_replaying = false;

    WIRE_FIELDS(filter, options, is_replaying)
};

struct Outcome {
    Reason reason = Reason::Success;
    std::string why{};
    uint64_t session = 0, first = 0, next = 0;  // with the bounds of its inbox
    bool is_resumed = false, is_replaying = false;
    std::vector<Subscribed> subscriptions{};

    WIRE_FIELDS(reason, why, session, first, next, is_resumed, is_replaying, subscriptions)
};

// For the first steps, and at least one. The others have not run.
struct Report {
    std::vector<Outcome> outcomes{};

    WIRE_FIELDS(outcomes)
};

// The entries of an inbox with `count` numbers, from `from` or its first one on.
struct Want {
    uint64_t link = 0, session = 0, from = 0, count = 0;

    WIRE_FIELDS(link, session, from, count)
};

struct Fetch {
    uint64_t holder = 0, feeds_version = 0;
    std::vector<Want> wants{};

    WIRE_FIELDS(holder, feeds_version, wants)
};

struct Delivery {
    // Repeated: an earlier link may have sent it. Void: it only has to be settled.
    enum class State : uint8_t { New, Repeated, Received, Void };
    uint64_t number = 0;
    State state = State::New;
    Manner manner{};
    Message message{};  // with the time that it has left

    WIRE_FIELDS(number, state, manner, message)
};

struct Page {
    bool is_lost = false;  // the link no longer owns the session
    bool has_more = false;
    uint64_t end = 0;
    std::vector<Delivery> deliveries{};

    WIRE_FIELDS(is_lost, has_more, end, deliveries)
};

// A session without a client, whose messages go to a queue or a topic.
struct Feed {
    std::string name{}, filter{}, queue{}, topic{};
    uint64_t session = 0;
    std::string trouble{};

    WIRE_FIELDS(name, filter, queue, topic, session, trouble)
};

struct Feeds {
    uint64_t version = 0;
    std::vector<Feed> all{};

    WIRE_FIELDS(version, all)
};

struct Pages {
    std::vector<Page> pages{};     // for the first wants, and at least one
    std::optional<Feeds> feeds{};  // if they have another version

    WIRE_FIELDS(pages, feeds)
};

// The reply is 1 if something has changed, 0, or an error.
struct Change {
    // Confirm removes `count` entries of a feed, and fails unless `from` is the first one.
    enum class Kind : uint8_t { DeleteSession, AddFeed, DeleteFeed, Confirm, NoteTrouble };
    Kind kind{};
    std::string client{};
    Feed feed{};
    uint64_t from = 0, count = 0;

    WIRE_FIELDS(kind, client, feed, from, count)
};
inline constexpr std::string_view kFedAlready = "TRYAGAIN another node has moved these messages";

// The reply is admin::MqttSurvey as JSON.
struct Survey {
    enum class Kind : uint8_t { Totals, Sessions, OneSession, RetainedTopics };
    Kind kind{};
    std::string prefix{}, after{};  // for one session, the prefix is its client id

    WIRE_FIELDS(kind, prefix, after)
};

}  // namespace asterias::mqtt
