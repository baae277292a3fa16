#include "facet/queue/requests.h"

#include <algorithm>

#include "base/ascii.h"
#include "base/text.h"
#include "core/store/arguments.h"
#include "facet/parse/options.h"
#include "facet/parse/request.h"
#include "facet/queue/leases.h"

namespace asterias::queue {
namespace {

using kv::number_in, kv::refuse;

// clang-format off
enum class Word : uint8_t {
    None, Queue, Exchange, Host, Destination, Key, Body, Type, Receipt, Prefix, After, DeadLetter,
    Overflow, Dedup, ContentType, Headers, Arguments,
    // Numbers.
    Delay, Priority, Ttl, Count, Lease, Wait, Backoff, BackoffMax, Attempts, MaxLength, MaxBytes,
    MaxAge, DedupWindow,
    // These have no argument.
    Dead, Untried, Transient, AutoDelete, Internal, ToExchange,
};
constexpr kv::Keyword<Word> kKeywords[] = {
    {Word::Prefix, "PREFIX"}, {Word::After, "AFTER"}, {Word::DeadLetter, "DEADLETTER"},
    {Word::Overflow, "OVERFLOW"}, {Word::Dedup, "DEDUP"}, {Word::ContentType, "CONTENTTYPE"},
    {Word::Headers, "HEADERS"}, {Word::Arguments, "ARGUMENTS"}, {Word::Delay, "DELAY"},
    {Word::Priority, "PRIORITY"}, {Word::Ttl, "TTL"}, {Word::Count, "COUNT"}, {Word::Lease, "LEASE"},
    {Word::Wait, "WAIT"}, {Word::Backoff, "BACKOFF"}, {Word::BackoffMax, "BACKOFFMAX"},
    {Word::Attempts, "ATTEMPTS"}, {Word::MaxLength, "MAXLEN"}, {Word::MaxBytes, "MAXBYTES"},
    {Word::MaxAge, "MAXAGE"}, {Word::DedupWindow, "DEDUPWINDOW"}, {Word::Dead, "DEAD", 0},
    {Word::Transient, "TRANSIENT", 0}, {Word::AutoDelete, "AUTODELETE", 0},
    {Word::Internal, "INTERNAL", 0}, {Word::ToExchange, "EXCHANGE", 0},
    {Word::Untried, "UNTRIED", 0}};

struct Shape {
    Verb verb;
    Word fixed[3];
    Word options[13]{};
};

Shape shape_of(Call call) {
    using enum Word;
    switch (call) {
        case Call::Put: return {Verb::Nothing, {Queue, Body}, {Delay, Priority, Ttl, Dedup, ContentType, Headers}};
        case Call::Publish:
            return {Verb::Publish, {Exchange, Key, Body}, {Delay, Priority, Ttl, Dedup, ContentType, Headers}};
        case Call::Take: return {Verb::Nothing, {Queue}, {Count, Lease, Wait}};
        case Call::Ack: return {Verb::Nothing, {Queue, Receipt}};
        case Call::Nack: return {Verb::Nothing, {Queue, Receipt}, {Delay, Dead, Untried}};
        case Call::Extend: return {Verb::Nothing, {Queue, Receipt, Lease}};
        case Call::Create:
            return {Verb::DeclareQueue, {Queue},
                    {Lease, Backoff, BackoffMax, Attempts, DeadLetter, MaxLength, MaxBytes, Overflow,
                     MaxAge, DedupWindow, Arguments, Transient, AutoDelete}};
        case Call::Retry: case Call::Peek: return {Verb::Nothing, {Queue}, {Count}};
        case Call::List: case Call::ListExchanges: return {Verb::Nothing, {}, {Prefix, After, Count}};
        case Call::CreateExchange:
            return {Verb::DeclareExchange, {Exchange, Type}, {Arguments, Transient, AutoDelete, Internal}};
        case Call::DeleteExchange: return {Verb::DeleteExchange, {Exchange}};
        case Call::Bind: return {Verb::Bind, {Exchange, Destination, Key}, {ToExchange, Arguments}};
        case Call::Unbind: return {Verb::Unbind, {Exchange, Destination, Key}, {ToExchange, Arguments}};
        case Call::Bindings: return {Verb::Nothing, {Exchange}, {After, Count}};
        case Call::CreateHost: case Call::DeleteHost: return {Verb::Nothing, {Host}};
        case Call::ListHosts: return {Verb::Nothing, {}, {After, Count}};
        default: return {Verb::Nothing, {Queue}};
    }
}
// clang-format on

Result<> read_number(Word word, const Bytes& text, Request& request) {
    using enum Word;
    const auto time = [&text] {
        return number_in(text, 0, kTimeMsMax,
                         "a time is in milliseconds, from 0 to 3650 days (queue-days-max)");
    };
    const auto limit = [&]() -> Result<uint64_t> {
        const uint64_t number =
            TRY(word == MaxAge
                    ? time()
                    : number_in(text, 0, INT64_MAX, "a limit is a whole number, or 0 for none"));
        return number == 0 ? kNone : number;
    };
    if (word == Priority)
        request.step.priority = TRY(number_in(text, 0, UINT8_MAX, "a priority is 0 to 255"));
    if (word == Count)
        request.count = TRY(number_in(text, 1, kCountMax, "COUNT is 1 to 1000 (queue-count-max)"));
    if (word == Lease)
        request.lease_ms = TRY(number_in(text, kLeaseMsMin, kTimeMsMax,
                                         "a lease lasts from 100 milliseconds to 3650 days"));
    if (word == Ttl)
        request.step.ttl_ms =
            TRY(number_in(text, 1, kTimeMsMax, "TTL is 1 millisecond to 3650 days"));
    if (word == Delay) request.delay_ms = request.step.delay_ms = TRY(time());
    if (word == Wait) request.wait_ms = TRY(time());
    if (word == Backoff) request.backoff_ms = TRY(time());
    if (word == BackoffMax) request.backoff_max_ms = TRY(time());
    if (word == DedupWindow) request.dedup_ms = TRY(time());
    if (word == Attempts) request.attempts = TRY(limit());
    if (word == MaxLength) request.max_length = TRY(limit());
    if (word == MaxBytes) request.max_bytes = TRY(limit());
    if (word == MaxAge) request.max_age_ms = TRY(limit());
    return {};
}

Result<Bytes> full_name_in(const Bytes& text, bool may_be_empty) {
    const auto name = Name::read(text.view());
    if (name && (may_be_empty || !name->local.empty())) return text;
    return refuse(
        "a name has 1 to 255 bytes (queue-name-bytes-max), and is written NAME, or @VHOST/NAME "
        "in a vhost other than /");
}

Result<Bytes> short_text_in(const Bytes& text, std::string_view what, size_t least) {
    if (text.size() >= least && text.size() <= kNameBytesMax) return text;
    return refuse(std::string(what) + " has " + std::to_string(least) + " to 255 bytes");
}

Result<Bytes> table_in(const Bytes& text) {
    if (text.size() > kPropertiesBytesMax)
        return refuse(
            "headers and arguments have at most 131072 bytes (queue-properties-bytes-max)");
    auto table = amqp::table_from_json(text);
    if (!table)
        return refuse("headers and arguments are an object of JSON: " + table.error().context);
    return std::move(*table);
}

Result<> read_text(Word word, const Bytes& text, Request& request, amqp::Properties& properties) {
    using enum Word;
    Step& step = request.step;
    if (word == Queue || word == Exchange) step.name = TRY(full_name_in(text, word == Exchange));
    if (word == Destination) step.other = TRY(full_name_in(text, false));
    if (word == DeadLetter) request.dead_queue = TRY(full_name_in(text, false));
    if (word == Host) step.name = TRY(short_text_in(text, "the name of a vhost", 1));
    if (word == Key) step.key = TRY(short_text_in(text, "a routing key or pattern", 0));
    if (word == Dedup) step.dedup = TRY(short_text_in(text, "an ID of deduplication", 1));
    if (word == Prefix) request.prefix = text;
    if (word == After) request.after = text;
    if (word == Arguments) step.arguments = TRY(table_in(text));
    if (word == Headers) properties[amqp::Property::Headers] = TRY(table_in(text));
    if (word == ContentType)
        properties[amqp::Property::ContentType] = TRY(short_text_in(text, "a content type", 1));
    if (word == Type || word == Overflow) {
        const std::string lower = lower_case(TRY(short_text_in(text, "a type", 1)).view());
        word == Type ? void(step.other = Bytes::copy(lower))
                     : void(request.overflow = overflow_named(lower));
        if (word == Overflow && !request.overflow)
            return refuse("OVERFLOW takes reject-publish or drop-head");
    }
    if (word == Body) {
        if (text.size() > kBodyBytesMax)
            return refuse("a message has at most 16777216 bytes (queue-message-bytes-max)");
        step.content.body = text;
    }
    if (word == Receipt) {
        if (text.size() != kReceiptDigits)
            return refuse("this is no receipt; QUEUE.TAKE returns one");
        request.receipts.push_back(text);
    }
    return {};
}

void read_switch(Word word, Request& request) {
    uint16_t& flags = request.step.flags;
    request.is_dead |= word == Word::Dead;
    request.is_untried |= word == Word::Untried;
    if (word == Word::Transient) flags &= static_cast<uint16_t>(~flag::kDurable);
    if (word == Word::AutoDelete) flags |= flag::kAutoDelete;
    if (word == Word::Internal) flags |= flag::kInternal;
    if (word == Word::ToExchange) flags |= flag::kToExchange;
}

Result<> complete(Call call, Request& request, amqp::Properties& properties) {
    Step& step = request.step;
    if (request.is_dead && request.delay_ms) return refuse("DELAY and DEAD exclude each other");
    if (request.is_dead && request.is_untried) return refuse("UNTRIED and DEAD exclude each other");
    if (request.receipts.size() > kCountMax)
        return refuse("a command takes at most 1000 receipts (queue-count-max)");
    if (const Name dead = Name::of(request.dead_queue);
        !dead.local.empty() && (request.dead_queue == step.name || dead.is_reserved() ||
                                dead.host != Name::of(step.name).host))
        return refuse("DEADLETTER takes another queue of the same vhost");
    if (call != Call::Put && call != Call::Publish) return {};
    constexpr uint8_t kPersistent = 2;
    properties[amqp::Property::DeliveryMode] = amqp::Writer().u8(kPersistent).take();
    if (step.priority > 0)
        properties[amqp::Property::Priority] =
            amqp::Writer().u8(static_cast<uint8_t>(step.priority)).take();
    step.content.properties = properties.write();
    // It has to fit into a frame of AMQP, with the history that the message may get.
    if (step.content.properties.size() > kPropertiesBytesMax)
        return refuse("headers have at most 131072 bytes (queue-properties-bytes-max)");
    step.flags |= flag::kAnyPriority;
    return {};
}

}  // namespace

Result<Request> read_request(Call call, std::span<const Bytes> words) {
    const Shape shape = shape_of(call);
    Request request{{.verb = shape.verb, .flags = flag::kDurable}};
    amqp::Properties properties;
    const auto use = [&](Word word, std::span<const Bytes> given) -> Result<> {
        request.is_declaration |=
            word == Word::Arguments || word == Word::Transient || word == Word::AutoDelete;
        if (given.empty()) return read_switch(word, request), Result<>();
        return word >= Word::Delay ? read_number(word, given[0], request)
                                   : read_text(word, given[0], request, properties);
    };
    // QUEUE.ACK has further receipts in the place of options.
    const size_t count = call == Call::Ack ? std::min<size_t>(2, words.size()) : words.size();
    const kv::Grammar<Word> grammar{kKeywords, shape.fixed, shape.options};
    TRY(grammar.read(words.first(count), use));
    for (const Bytes& receipt : words.subspan(count))
        TRY(read_text(Word::Receipt, receipt, request, properties));
    TRY(complete(call, request, properties));
    return request;
}

std::vector<Use> destinations_of(const Step& step) {
    const Name name = Name::of(step.name);
    // The default exchange leads to every queue of the virtual host.
    const auto exchange_named = [&name](const Bytes& local) {
        return Use{name.beside(local.view()), local.empty()};
    };
    if (step.verb == Verb::Bind || step.verb == Verb::Unbind) return {{step.other}};
    if (step.verb == Verb::Publish) {
        if (!name.local.empty()) return {{step.name}};
        std::vector<Use> queues{{name.beside(step.key.view())}};
        for (const Bytes& key : step.keys)
            queues.push_back({name.beside(key.view())});
        // Only a caller that may write in the vhost gets a name that it could answer itself.
        if (step.has(flag::kAwaitsReply)) return queues;
        std::erase_if(queues, [](const Use& use) { return Name::of(use.name).is_for_replies(); });
        return queues;
    }
    if (step.verb == Verb::DeclareExchange)
        if (const auto alternate = alternate_of(step.arguments); alternate && *alternate)
            return {exchange_named(**alternate)};
    if (step.verb != Verb::DeclareQueue) return {};
    const auto settings = settings_of(step.arguments);
    if (!settings || settings->dead_letters == DeadLetters::Nowhere) return {};
    if (settings->dead_letters == DeadLetters::ToKey && settings->dead_exchange.empty())
        return {{name.beside(settings->dead_key.view())}};
    return {exchange_named(settings->dead_exchange)};
}

}  // namespace asterias::queue

namespace asterias::kv {

Translation parse_queue(const CommandWords& asked) {
    const auto words = asked.words.arguments().subspan(1);
    Command command = facet_call(Facet::Queues, asked.spec.call, {words.begin(), words.end()});
    if (const auto read = queue::read_request(command); !read) return Refused{read.error().context};
    return Translated{std::move(command)};
}

}  // namespace asterias::kv
