#include "facet/queue/replies.h"

#include "base/text.h"
#include "core/store/well_formed.h"
#include "facet/queue/groups/places.h"
#include "facet/queue/policy/governing.h"
#include "facet/queue/shelf.h"
#include "facet/queue/topology.h"
#include "wire/json/json.h"

namespace asterias::queue {
namespace {

using kv::Reply;

constexpr size_t kPeekedBytesMax = 8 * 1024 * 1024;

// Builds a reply of named fields. Names must be string literals. An unset limit is shown as nil.
class Fields {
public:
    Fields& add(std::string_view name, Reply value) {
        map_.items.push_back(Reply::bulk(Bytes::literal(name)));
        map_.items.push_back(std::move(value));
        return *this;
    }
    Fields& add(std::string_view name, const Bytes& text) { return add(name, Reply::bulk(text)); }
    Fields& add(std::string_view name, std::string_view text) {
        return add(name, Bytes::copy(text));
    }
    Fields& add(std::string_view name, std::integral auto number) {
        return add(name, static_cast<uint64_t>(number) == kNone
                             ? Reply::nil()
                             : Reply::number(static_cast<int64_t>(number)));
    }
    Fields& add_table(std::string_view name, const Bytes& table) {
        return add(name, amqp::to_json(amqp::read_table(table)));
    }
    Reply take() { return std::move(map_); }

private:
    Reply map_ = Reply::list(Reply::Kind::Map);
};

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

Fields figures_of(Store& store, const Queue& queue) {
    const State& state = queue.state;
    Fields fields;
    fields.add("name", queue.definition.name)
        .add("ready", state.ready)
        .add("delayed", state.delayed);
    fields.add("unacked", state.unacked).add("bytes", state.bytes);
    fields.add("oldest_ms", oldest_age_ms(store, queue)).add("consumers", state.consumers);
    fields.add("put", state.put).add("delivered", state.delivered).add("acked", state.acked);
    fields.add("dead", state.dead).add("dropped", state.dropped).add("unrouted", state.unrouted);
    fields.add("full", is_full(queue)).add("has_dead_letters", has_dead_letters(store, queue));
    return fields;
}

void add_dead_letters(Fields& fields, const Queue& queue) {
    const Settings& settings = queue.settings();
    const Name name = Name::of(queue.definition.name);
    const DeadLetters where = settings.dead_letters;
    const bool has_key = where == DeadLetters::ToQueue || where == DeadLetters::ToKey;
    const bool has_exchange = where >= DeadLetters::ToExchange && !settings.dead_exchange.empty();
    const auto shown = [](bool is_set, Bytes text) {
        return is_set ? Reply::bulk(std::move(text)) : Reply::nil();
    };
    fields.add("dead_letter_queue",
               where == DeadLetters::Beside
                   ? Reply::bulk(name.beside(name.of_dead_letters()))
                   : shown(has_key && !has_exchange, name.beside(settings.dead_key.view())));
    fields.add("dead_letter_exchange",
               shown(has_exchange, name.beside(settings.dead_exchange.view())));
}

Reply name_or_nil(const Bytes& name) { return name.empty() ? Reply::nil() : Reply::bulk(name); }

void add_policies(Fields& fields, const Queue& queue) {
    const auto& governed = queue.definition.governed;
    const Applied applied = governed ? governed->applied : Applied();
    fields.add("consumer_timeout_ms", queue.ack_timeout_ms().value_or(kNone));
    fields.add("policy", name_or_nil(applied.policy));
    fields.add("operator_policy", name_or_nil(applied.operator_policy));
    fields.add_table("effective_policy", applied.definition);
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
    Fields fields;
    if (!receipt.empty()) fields.add("receipt", receipt);
    fields.add("id", message.id).add("body", message.content.body);
    fields.add("deliveries", message.deliveries).add("priority", message.priority);
    fields.add("age_ms", std::max<int64_t>(0, store.now() - message.since_ms));
    fields.add("exchange", message.exchange).add("routing_key", message.routing_key);
    const auto properties = amqp::Properties::read(message.content.properties);
    fields.add("properties", properties.value_or(amqp::Properties()).to_json());
    Reply history = Reply::list();
    for (const Death& death : message.deaths) {
        Fields one;
        one.add("queue", death.queue).add("reason", name_of(death.reason));
        history.items.push_back(one.add("count", death.count).add("time_ms", death.wall_ms).take());
    }
    return fields.add("history", std::move(history)).take();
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
    Fields fields = figures_of(store, queue);
    fields.add("lease_ms", settings.lease_ms).add("backoff_ms", settings.backoff_ms);
    fields.add("backoff_max_ms", settings.backoff_max_ms).add("attempts", settings.attempts);
    fields.add("max_length", settings.max_length).add("max_bytes", settings.max_bytes);
    fields.add("overflow", name_of(settings.overflow)).add("max_age_ms", settings.max_age_ms);
    fields.add("dedup_window_ms", settings.dedup_ms);
    add_dead_letters(fields, queue);
    fields.add("durable", (definition.flags & flag::kDurable) != 0);
    fields.add("auto_delete", (definition.flags & flag::kAutoDelete) != 0);
    fields.add("exclusive", !definition.owner.empty());
    if (!queue.state.active.empty())
        if (const auto* active = store.find<Consumer>(queue.state.active.str()))
            fields.add("active_consumer", active->order);
    if (store.head.group != kOwner)
        fields.add("keyspace", kv::keyspace_name(facet_of(store.head.group)));
    add_policies(fields.add_table("arguments", definition.arguments), queue);
    return fields.take();
}

Checked<Reply> list_queues(Store& store, const Request& request) {
    Reply all = Reply::list();
    for (const kv::Pair& pair : page_of(store, Kind::QueueName, request))
        all.items.push_back(
            figures_of(store, store.queue(decoded<Number>(pair.value).value).value()).take());
    return all;
}

Checked<Reply> list_exchanges(Store& store, const Request& request) {
    Reply all = Reply::list();
    for (const kv::Pair& pair : page_of(store, Kind::ExchangeName, request)) {
        const Exchange exchange = TRY(find_exchange(store, pair.key.suffix(1))).exchange;
        Fields fields;
        fields.add("name", exchange.name).add("type", type_of(exchange));
        fields.add("bindings", exchange.bindings)
            .add("durable", (exchange.flags & flag::kDurable) != 0);
        fields.add("auto_delete", (exchange.flags & flag::kAutoDelete) != 0);
        fields.add("internal", (exchange.flags & flag::kInternal) != 0);
        fields.add_table("arguments", exchange.arguments);
        fields.add("policy", name_or_nil(exchange.applied.value_or(Applied()).policy));
        all.items.push_back(fields.take());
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
            Fields fields;
            fields.add("destination", exchange ? exchange->name : queue->definition.name);
            fields.add("kind", std::string_view(exchange ? "exchange" : "queue"));
            fields.add("pattern", binding.pattern).add_table("arguments", binding.arguments);
            fields.add("cursor", json::to_base64(key.view().substr(prefix.size())));
            all.items.push_back(fields.take());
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
        Fields fields;
        fields.add("name", key.suffix(2)).add("pattern", policy.pattern);
        fields.add("apply_to", name_of(policy.target));
        fields.add("priority", Reply::number(policy.priority));
        all.items.push_back(fields.add_table("definition", policy.definition).take());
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
