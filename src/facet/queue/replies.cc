#include "facet/queue/replies.h"

#include "base/text.h"
#include "core/store/well_formed.h"
#include "facet/queue/api.h"
#include "facet/queue/groups/places.h"
#include "facet/queue/message_store.h"
#include "facet/queue/policy/governing.h"
#include "facet/queue/topology.h"
#include "wire/json/json.h"

namespace asterias::queue {
namespace {

using kv::Reply;

constexpr size_t kPeekedBytesMax = 8 * 1024 * 1024;

std::optional<uint64_t> unless_none(uint64_t limit) {
    return limit == kNone ? std::nullopt : std::optional(limit);
}

std::optional<Bytes> unless_empty(const Bytes& name) {
    return name.empty() ? std::nullopt : std::optional(name);
}

Bytes json_of_table(const Bytes& table) {
    return Bytes::copy(amqp::to_json(amqp::read_table(table)));
}

// Whether the queue would refuse a new message as large as its average waiting message.
bool is_full(const Queue& queue) {
    const Settings& settings = queue.settings();
    const uint64_t waiting = queue.state.ready + queue.state.delayed, bytes = queue.state.bytes;
    return settings.overflow != Overflow::DropHead && waiting > 0 &&
           (waiting >= settings.max_length || bytes + bytes / waiting > settings.max_bytes);
}

// Whether QUEUE.RETRY would send the next message to another queue.
bool has_dead_letters(Store& store, const Queue& queue) {
    if (queue.state.ready == 0) return false;
    Front front(store, queue);
    const std::vector<Death>& deaths = front.peek().deaths;
    return !deaths.empty() && deaths.front().queue.view() != Name::of(queue.definition.name).local;
}

api::QueueRow figures_of(Store& store, const Queue& queue) {
    const State& state = queue.state;
    return {.name = queue.definition.name,
            .ready = state.ready,
            .delayed = state.delayed,
            .unacked = state.unacked,
            .bytes = state.bytes,
            .oldest_ms = oldest_age_ms(store, queue),
            .consumers = state.consumers,
            .put = state.put,
            .delivered = state.delivered,
            .acked = state.acked,
            .dead = state.dead,
            .dropped = state.dropped,
            .unrouted = state.unrouted,
            .full = is_full(queue),
            .has_dead_letters = has_dead_letters(store, queue)};
}

void add_dead_letters(api::QueueDetails& details, const Queue& queue) {
    const Settings& settings = queue.settings();
    const Name name = Name::of(queue.definition.name);
    const DeadLetters where = settings.dead_letters;
    const bool has_key = where == DeadLetters::ToQueue || where == DeadLetters::ToKey;
    const bool has_exchange = where >= DeadLetters::ToExchange && !settings.dead_exchange.empty();
    if (where == DeadLetters::Beside)
        details.dead_letter_queue = name.beside(name.of_dead_letters());
    else if (has_key && !has_exchange)
        details.dead_letter_queue = name.beside(settings.dead_key.view());
    if (has_exchange) details.dead_letter_exchange = name.beside(settings.dead_exchange.view());
}

void add_policies(api::QueueDetails& details, const Queue& queue) {
    const auto& governed = queue.definition.governed;
    const Applied applied = governed ? governed->applied : Applied();
    details.consumer_timeout_ms = unless_none(queue.ack_timeout_ms().value_or(kNone));
    details.policy = unless_empty(applied.policy);
    details.operator_policy = unless_empty(applied.operator_policy);
    details.effective_policy = json_of_table(applied.definition);
}

// Returns one page of the records of this kind, which are keyed by name.
std::vector<kv::Pair> page_of(Store& store, Kind kind, const Request& request) {
    const std::string from = request.after.empty() ? "" : key_of(kind, request.after) + '\0';
    return store.with_prefix(key_of(kind, request.prefix), request.count.value_or(kListed), from);
}

Checked<Queue> any_queue(Store& store, const Bytes& name) {
    const auto queue = store.queue(name);
    return queue ? *queue : find_queue(store, name, {});
}

}  // namespace

Reply error_reply(const amqp::Fault& fault) {
    if (fault.code == kElsewhere) return Reply::error(kv::kQueueElsewhere);
    const std::string word = fault.code == Code::NotFound || fault.code == Code::NotAllowed
                                 ? "NOTFOUND "
                             : fault.code == Code::ResourceLocked ? "LOCKED "
                             : fault.code == kQueueFull           ? "FULL "
                                                                  : "ERR ";
    return kv::error_of(word + without_controls(fault.text));
}

Reply message_reply(const Store& store, const Message& message, std::string_view receipt) {
    const auto properties = amqp::Properties::read(message.content.properties);
    api::QueueMessage shown{
        .id = message.id,
        .body = message.content.body,
        .deliveries = message.deliveries,
        .priority = message.priority,
        .age_ms = std::max<int64_t>(0, store.now() - message.since_ms),
        .exchange = message.exchange,
        .routing_key = message.routing_key,
        .properties = Bytes::copy(properties.value_or(amqp::Properties()).to_json())};
    if (!receipt.empty()) shown.receipt = Bytes::copy(receipt);
    for (const Death& death : message.deaths)
        shown.history.push_back(
            {death.queue, Bytes::copy(name_of(death.reason)), death.count, death.wall_ms});
    return kv::to_reply(std::move(shown));
}

Checked<Reply> peek(Store& store, const Request& request) {
    const Queue queue = TRY(any_queue(store, request.step.name));
    Reply all = Reply::list();
    size_t bytes = 0;
    for (Message& message : waiting_messages(store, queue, request.count.value_or(kPeeked))) {
        if (bytes > kPeekedBytesMax) break;
        load_content(store, message);
        bytes += all.items.emplace_back(message_reply(store, message)).content_bytes();
    }
    return all;
}

Checked<Reply> describe(Store& store, const Request& request) {
    const Queue queue = TRY(any_queue(store, request.step.name));
    const Definition& definition = queue.definition;
    const Settings& settings = queue.settings();
    api::QueueDetails details{figures_of(store, queue)};
    details.lease_ms = unless_none(settings.lease_ms);
    details.backoff_ms = unless_none(settings.backoff_ms);
    details.backoff_max_ms = unless_none(settings.backoff_max_ms);
    details.attempts = unless_none(settings.attempts);
    details.max_length = unless_none(settings.max_length);
    details.max_bytes = unless_none(settings.max_bytes);
    details.overflow = Bytes::copy(name_of(settings.overflow));
    details.max_age_ms = unless_none(settings.max_age_ms);
    details.dedup_window_ms = unless_none(settings.dedup_ms);
    add_dead_letters(details, queue);
    details.durable = (definition.flags & flag::kDurable) != 0;
    details.auto_delete = (definition.flags & flag::kAutoDelete) != 0;
    details.exclusive = !definition.owner.empty();
    if (!queue.state.active.empty())
        if (const auto* active = store.find<Consumer>(queue.state.active.str()))
            details.active_consumer = active->order;
    if (store.head.group != kOwner)
        details.keyspace = Bytes::copy(kv::keyspace_name(facet_of(store.head.group)));
    details.arguments = json_of_table(definition.arguments);
    add_policies(details, queue);
    return kv::to_reply(std::move(details));
}

Checked<Reply> list_queues(Store& store, const Request& request) {
    Reply all = Reply::list();
    for (const kv::Pair& pair : page_of(store, Kind::QueueName, request))
        all.items.push_back(kv::to_reply(
            figures_of(store, store.queue(decoded<Number>(pair.value).value).value())));
    return all;
}

Checked<Reply> list_exchanges(Store& store, const Request& request) {
    Reply all = Reply::list();
    for (const kv::Pair& pair : page_of(store, Kind::ExchangeName, request)) {
        const Exchange exchange = TRY(find_exchange(store, pair.key.suffix(1))).exchange;
        all.items.push_back(kv::to_reply(
            api::ExchangeRow{.name = exchange.name,
                             .type = Bytes::copy(type_of(exchange)),
                             .bindings = exchange.bindings,
                             .durable = (exchange.flags & flag::kDurable) != 0,
                             .auto_delete = (exchange.flags & flag::kAutoDelete) != 0,
                             .internal = (exchange.flags & flag::kInternal) != 0,
                             .arguments = json_of_table(exchange.arguments),
                             .policy = unless_empty(exchange.applied.value_or(Applied()).policy)}));
    }
    return all;
}

// Skips bindings whose destination was just deleted, and reads further to fill the page.
Checked<Reply> list_bindings(Store& store, const Request& request) {
    const std::string prefix =
        key_of(Kind::Binding, TRY(find_exchange(store, request.step.name)).id);
    const auto after = json::from_base64(request.after.view());
    if (!after) return fault(Code::PreconditionFailed, "AFTER takes the cursor of a binding");
    Reply all = Reply::list();
    std::string from = prefix + *after + '\0';
    for (uint64_t wanted = request.count.value_or(kListed); wanted > 0;) {
        const std::vector<kv::Pair> found = store.with_prefix(prefix, wanted, from);
        if (found.empty()) break;
        from = found.back().key.str() + '\0';
        for (const auto& [key, value] : found) {
            const auto binding = decoded<Binding>(value);
            const auto* exchange =
                store.find<Exchange>(key_of(Kind::Exchange, binding.destination));
            const auto queue = store.queue(binding.destination);
            if (!exchange && !queue) continue;
            all.items.push_back(kv::to_reply(api::BindingRow{
                .destination = exchange ? exchange->name : queue->definition.name,
                .kind = Bytes::literal(exchange ? "exchange" : "queue"),
                .pattern = binding.pattern,
                .arguments = json_of_table(binding.arguments),
                .cursor = Bytes::copy(json::to_base64(key.view().substr(prefix.size())))}));
            --wanted;
        }
    }
    return all;
}

Checked<Reply> list_policies(Store& store, const Request& request) {
    const bool is_operator = request.is_operator;
    Reply all = Reply::list();
    for (const auto& [key, value] : store.with_prefix(
             key_of_policy(is_operator, request.prefix), request.count.value_or(kListed),
             key_of_policy(is_operator, request.after) + '\0')) {
        const auto policy = decoded<Policy>(value);
        all.items.push_back(
            kv::to_reply(api::PolicyRow{.name = key.suffix(2),
                                        .pattern = policy.pattern,
                                        .apply_to = Bytes::copy(name_of(policy.target)),
                                        .priority = policy.priority,
                                        .definition = json_of_table(policy.definition)}));
    }
    return all;
}

// The virtual host "/" has no record, and is listed first.
Checked<Reply> list_hosts(Store& store, const Request& request) {
    Reply all = Reply::list();
    Request rest = request;
    if (request.after.empty()) {
        all.items.push_back(Reply::bulk(Bytes::literal(kRootHost)));
        rest.count = request.count.value_or(kListed) - 1;
    }
    if (request.after.view() == kRootHost) rest.after = {};
    for (const kv::Pair& pair : page_of(store, Kind::Host, rest))
        all.items.push_back(Reply::bulk(pair.key.suffix(1)));
    return all;
}

}  // namespace asterias::queue
