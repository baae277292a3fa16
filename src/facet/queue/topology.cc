#include "facet/queue/topology.h"

#include <algorithm>

#include "base/text.h"
#include "facet/queue/exchanges/exchange_types.h"
#include "facet/queue/groups/mail.h"
#include "facet/queue/message_store.h"
#include "facet/queue/policy/governing.h"
#include "facet/queue/routing.h"

namespace asterias::queue {
namespace {

constexpr std::string_view kRoutingNames[] = {"direct", "fanout", "topic", "headers",
                                              "x-consistent-hash"};
constexpr std::pair<std::string_view, Routing> kBuiltIn[] = {{"", Routing::Direct},
                                                             {"amq.direct", Routing::Direct},
                                                             {"amq.fanout", Routing::Fanout},
                                                             {"amq.topic", Routing::Topic},
                                                             {"amq.headers", Routing::Headers},
                                                             {"amq.match", Routing::Headers}};
constexpr std::pair<uint16_t, std::string_view> kComparedFlags[] = {
    {flag::kDurable, "durable"}, {flag::kAutoDelete, "auto_delete"}, {flag::kInternal, "internal"}};
constexpr uint16_t kKeptFlags = flag::kDurable | flag::kAutoDelete | flag::kInternal;
constexpr size_t kIdBytes = 1 + sizeof(uint64_t);  // with the kind before it

std::unexpected<amqp::Fault> inequivalent(const std::string& thing, const std::string& what) {
    return fault(Code::PreconditionFailed, "inequivalent arg " + what + ", for " + thing);
}

Checked<> compare_flags(const std::string& thing, uint16_t asked, uint16_t stored) {
    for (const auto& [bit, name] : kComparedFlags)
        if ((asked ^ stored) & bit)
            return inequivalent(thing, "'" + std::string(name) + "': received " +
                                           (asked & bit ? "true but current is false"
                                                        : "false but current is true"));
    return {};
}

std::unexpected<amqp::Fault> reserved(const Name& name, std::string_view kind) {
    return fault(Code::AccessRefused, name.local.empty()
                                          ? "operation not permitted on the default exchange"
                                          : name.shown(kind) + " has the reserved prefix 'amq.'");
}

// RabbitMQ removes them, so clients may expect that others reach this name without them.
Checked<> check_line_breaks(const Name& name, std::string_view kind) {
    if (name.local.find_first_of("\r\n") == std::string::npos) return {};
    return fault(Code::PreconditionFailed,
                 name.shown(kind) + " has a line break in its name; leave that out");
}

// If the user may only repeat a declaration, the gateway sends its refusal along as the key.
Checked<> check_right_to_create(const Step& step) {
    if (step.key.empty()) return {};
    return fault(Code::AccessRefused, step.key.str());
}

std::unexpected<amqp::Fault> locked(const Bytes& name) {
    return fault(Code::ResourceLocked,
                 "cannot obtain exclusive access to locked " + Name::of(name).shown("queue"));
}

Checked<Queue> create_queue(Store& store, Definition definition) {
    TRY(check_host(store, Name::of(definition.name).host));
    TRY(store.check_room_for_definition(Name::of(definition.name).host));
    definition.flags |= flag::kHeedsType;
    definition.home = choose_home(store, definition);
    if (definition.home != kOwner && !std::exchange(store.head.has_placed, true))
        store.skip_numbers();
    const Queue queue = store_queue(store, store.next_number(), std::move(definition));
    govern(store, queue);
    if (!queue.is_remote()) return queue;
    post_definition(store, queue.id, queue.definition);
    // Clients that wait for a message of the queue have to wait at its home from now on.
    kv::ring(store.run(), notification_of_queue(queue.definition.name.view()));
    return queue;
}

// Returns the arguments with the default queue type of the virtual host. As in RabbitMQ, a queue
// that could not be a quorum queue there stays a classic one.
Bytes with_default_type(Store& store, const Step& step) {
    if ((step.flags & (flag::kDurable | flag::kAutoDelete | flag::kExclusive)) != flag::kDurable)
        return step.arguments;
    const auto stored = store.get(key_of(Kind::HostMeta, Name::of(step.name).host));
    if (!stored) return step.arguments;
    const amqp::Table metadata = amqp::read_table(*stored);
    amqp::Table arguments = amqp::read_table(step.arguments);
    const amqp::Field* usual = find_field(metadata, "default_queue_type");
    const amqp::Field* own = find_field(arguments, "x-queue-type");
    if (!usual || usual->value.view() != "quorum" || (own && own->type != 'V'))
        return step.arguments;
    set_field(arguments, amqp::Field::of_text("x-queue-type", "quorum"));
    return amqp::write_table(arguments);
}

// A queue that was never declared is durable, and so is good enough for a transient declaration.
Checked<> compare_queue(const Definition& asked, const Definition& stored) {
    const std::string thing = Name::of(stored.name).shown("queue");
    if (asked.owner != stored.owner) return locked(stored.name);
    const uint16_t granted = stored.origin == Origin::Declared ? uint16_t{0} : flag::kDurable;
    // An exclusive queue ends with its connection, so its flag `durable` has no meaning.
    const uint16_t ignored = stored.owner.empty() ? uint16_t{0} : flag::kDurable;
    TRY(compare_flags(thing, asked.flags | granted | ignored, stored.flags | ignored));
    if (const auto what = differing_argument(asked.arguments, stored.arguments))
        return inequivalent(thing, *what);
    const amqp::Table arguments = amqp::read_table(asked.arguments);
    const amqp::Field* type = find_field(arguments, "x-queue-type");
    if (type && type->is_text() && stored.origin == Origin::Declared &&
        stored.flags & flag::kHeedsType && asked.is_quorum() != stored.is_quorum())
        return inequivalent(thing, "'x-queue-type': received " + type->value.str() +
                                       " but current is " +
                                       (stored.is_quorum() ? "quorum" : "classic"));
    return {};
}

// Whether a first declaration would take something from a queue that exists. Many clients ask for
// auto-delete, or for a transient queue, by default.
bool would_weaken(const Definition& asked, const Queue& queue) {
    const State& state = queue.state;
    const bool is_created = queue.definition.origin == Origin::Created;
    const bool has_messages = queue.is_remote() || state.ready + state.delayed + state.unacked > 0;
    if (asked.flags & flag::kAutoDelete || asked.settings.unused_ms != kNone)
        return is_created || has_messages;
    if (state.ready > asked.settings.max_length || state.bytes > asked.settings.max_bytes)
        return asked.settings.overflow == Overflow::DropHead;
    return is_created && !(asked.flags & flag::kDurable) && asked.arguments.empty();
}

uint64_t store_exchange(Store& store, Exchange exchange) {
    const uint64_t id = store.next_number();
    ++store.head.definitions;
    store.put(key_of(Kind::ExchangeName, exchange.name), encode(Number{id}));
    exchange.applied = policies_for(store, exchange.name, Subject::Exchange);
    store.add(key_of(Kind::Exchange, id), std::move(exchange));
    return id;
}

void drop_exchange(Store& store, uint64_t id, const Bytes& name) {
    if (const uint64_t delays = store.find<Exchange>(key_of(Kind::Exchange, id))->delays)
        delete_queue(store, store.queue(delays).value());
    --store.head.definitions;
    store.remove(key_of(Kind::ExchangeName, name));
    store.erase<Exchange>(key_of(Kind::Exchange, id));
    store.want(BackgroundTask::Unbind, id);
}

void drop_binding(Store& store, std::string_view key, uint64_t destination) {
    --store.head.definitions;
    store.remove(key);
    store.remove(key_of(Kind::Inbound, destination, key));
    const uint64_t source = number_at(key, 1);
    store.shares.erase(source);
    auto* exchange = store.find<Exchange>(key_of(Kind::Exchange, source));
    if (exchange && --exchange->bindings == 0 && exchange->flags & flag::kAutoDelete)
        drop_exchange(store, source, exchange->name);
}

// For a delayed exchange, returns the routing that the argument x-delayed-type names.
Checked<Routing> routing_of(const Step& step) {
    const bool is_delayed = step.other.view() == kDelayedType;
    const amqp::Table arguments = amqp::read_table(step.arguments);
    const amqp::Field* inner = find_field(arguments, "x-delayed-type");
    const Bytes type = !is_delayed ? step.other : inner ? inner->value : Bytes();
    const auto* found = std::ranges::find(kRoutingNames, type.view());
    if (found == std::end(kRoutingNames))
        return fault(Code::PreconditionFailed,
                     is_delayed ? "invalid arg 'x-delayed-type': it takes direct, fanout, topic, "
                                  "headers or x-consistent-hash"
                                : "unknown exchange type '" + type.str() +
                                      "'; use direct, fanout, topic, headers, x-consistent-hash "
                                      "or x-delayed-message");
    const auto routing = static_cast<Routing>(found - kRoutingNames);
    if (routing == Routing::Hash) TRY(check_hash_arguments(step.arguments));
    return routing;
}

struct Ends {
    FoundExchange source, destination;  // of a queue, only the id is set
};

Checked<Ends> ends_of(Store& store, const Step& step, const Bytes& connection) {
    const Name source = Name::of(step.name), destination = Name::of(step.other);
    if (source.local.empty()) return reserved(source, "exchange");
    if (source.host != destination.host)
        return fault(Code::PreconditionFailed, "both ends of a binding are in one vhost");
    Ends ends{TRY(find_exchange(store, step.name)), {}};
    if (!step.has(flag::kToExchange))
        ends.destination.id = TRY(find_queue(store, step.other, connection)).id;
    else if (destination.local.empty())
        return reserved(destination, "exchange");
    else
        ends.destination = TRY(find_exchange(store, step.other));
    return ends;
}

std::string binding_key(const Ends& ends, const Step& step) {
    return key_of(Kind::Binding, ends.source.id, path_of(step.key.view()), ends.destination.id,
                  amqp::fingerprint_of(step.arguments));
}

}  // namespace

// --- virtual hosts -------------------------------------------------------------------------------

Checked<> check_host(Store& store, std::string_view host) {
    if (host == kRootHost || store.get(key_of(Kind::Host, host))) return {};
    return fault(Code::NotAllowed, "vhost '" + without_controls(host) +
                                       "' not found; create it with asterias queue vhost create");
}

Checked<bool> create_host(Store& store, const Bytes& host) {
    if (check_host(store, host.view())) return false;
    TRY(store.check_room_for_definition(host.str()));
    ++store.head.definitions;
    store.put(key_of(Kind::Host, host), kv::kPresent);
    return true;
}

Checked<bool> delete_host(Store& store, const Bytes& host) {
    if (host.view() == kRootHost)
        return fault(Code::AccessRefused, "the vhost '/' cannot be deleted");
    if (!check_host(store, host.view())) return false;
    const Bytes prefix = Name{host.str(), {}}.full();
    const auto exchanges =
        store.with_prefix(key_of(Kind::ExchangeName, prefix), std::size(kBuiltIn));
    const auto is_built_in = [](const kv::Pair& pair) {
        return Name::of(pair.key.suffix(1)).is_reserved();
    };
    if (!std::ranges::all_of(exchanges, is_built_in) ||
        !store.with_prefix(key_of(Kind::QueueName, prefix), 1).empty())
        return fault(Code::PreconditionFailed,
                     "this vhost has queues or exchanges; delete them first");
    for (const auto& [key, id] : exchanges)
        drop_exchange(store, decoded<Number>(id).value, key.suffix(1));
    delete_policies_of(store, host.str());
    --store.head.definitions;
    store.remove(key_of(Kind::Host, host));
    if (const std::string meta = key_of(Kind::HostMeta, host); store.get(meta)) store.remove(meta);
    return true;
}

// --- queues --------------------------------------------------------------------------------------

Checked<Queue> find_queue(Store& store, const Bytes& name, const Bytes& connection) {
    const auto queue = store.queue(name);
    if (!queue) return fault(Code::NotFound, "no " + Name::of(name).shown("queue"));
    const Bytes& owner = queue->definition.owner;
    if (!owner.empty() && owner != connection) return locked(name);
    return *queue;
}

Queue store_queue(Store& store, uint64_t id, Definition definition) {
    ++store.head.definitions;
    store.put(key_of(Kind::QueueName, definition.name), encode(Number{id}));
    if (!definition.owner.empty())
        store.put(key_of(Kind::Owned, definition.owner, id), kv::kPresent);
    store.add(key_of(Kind::Definition, id), std::move(definition));
    store.add(key_of(Kind::State, id), State());
    return *store.queue(id);
}

Checked<Queue> need_queue(Store& store, const Bytes& name) {
    if (const auto queue = store.queue(name))
        return queue->definition.holds_delays() ? locked(name) : Checked<Queue>(*queue);
    if (const Name read = Name::of(name); read.is_reserved())
        return fault(Code::NotFound, "no " + read.shown("queue"));
    return create_queue(store, {name});
}

Checked<Queue> declare_queue(Store& store, const Step& step, const Bytes& connection) {
    const Name name = Name::of(step.name);
    const auto stored = store.queue(step.name);
    if (step.has(flag::kPassive)) {
        // A server asks so whether its caller still waits for a reply.
        if (stored && name.is_for_replies()) return *stored;
        return find_queue(store, step.name, connection);
    }
    if (name.is_reserved() && !step.has(flag::kNamedByServer)) return reserved(name, "queue");
    const bool is_declared = stored && stored->definition.origin == Origin::Declared;
    if (!is_declared) TRY(check_right_to_create(step));
    const Bytes arguments = is_declared ? step.arguments : with_default_type(store, step);
    Definition asked{step.name,
                     Origin::Declared,
                     static_cast<uint16_t>(step.flags & kKeptFlags),
                     step.has(flag::kExclusive) ? connection : Bytes(),
                     arguments,
                     TRY(settings_of(arguments))};
    if (!asked.owner.empty())
        if (const Session* owner = store.session(connection.view()); !owner || owner->is_closing)
            return locked(step.name);
    if (!stored) TRY(check_line_breaks(name, "queue"));
    if (!stored) return create_queue(store, std::move(asked));
    const Origin origin = stored->definition.origin;
    if (is_declared || !asked.owner.empty() || stored->state.consumers > 0 ||
        would_weaken(asked, *stored)) {
        TRY(compare_queue(asked, stored->definition));
        return *stored;
    }
    if (origin == Origin::Created)
        asked.settings = combined(stored->definition.settings, asked.settings);
    asked.flags |= stored->definition.flags & flag::kHeedsType;
    asked.home = stored->definition.home;
    *store.find<Definition>(key_of(Kind::Definition, stored->id)) = std::move(asked);
    govern(store, *stored);
    return *stored;
}

Checked<> check_deletion(const Queue& queue, const Step& step) {
    const auto refused = [&step](std::string_view why) {
        return fault(Code::PreconditionFailed, Name::of(step.name).shown("queue").append(why));
    };
    if (step.has(flag::kIfUnused) && queue.state.consumers > 0) return refused(" in use");
    if (step.has(flag::kIfEmpty) && queue.state.ready + queue.state.delayed > 0)
        return refused(" not empty");
    return {};
}

uint64_t delete_queue(Store& store, const Queue& queue) {
    const uint64_t id = queue.id, messages = purge(store, queue);
    const std::string state_key = key_of(Kind::State, id);
    if (queue.state.unused_at_ms) store.clear_timer(queue.state.unused_at_ms, state_key);
    if (queue.state.consumers > 0) store.want(BackgroundTask::Dismiss, id);
    if (const Bytes& owner = queue.definition.owner; !owner.empty())
        store.remove(key_of(Kind::Owned, owner, id));
    post_deletion(store, queue);
    store.want(BackgroundTask::Unbind, id);
    --store.head.definitions;
    store.remove(key_of(Kind::QueueName, queue.definition.name));
    store.erase<Definition>(key_of(Kind::Definition, id));
    store.erase<State>(state_key);
    return messages;
}

void note_use(Store& store, const Queue& queue) {
    const bool expires = queue.settings().unused_ms != kNone;
    int64_t& at_ms = queue.state.unused_at_ms;
    if (queue.is_remote() || (!expires && !at_ms)) return;
    const std::string key = key_of(Kind::State, queue.id);
    if (at_ms) store.clear_timer(std::exchange(at_ms, 0), key);
    if (!expires || queue.state.consumers > 0) return;
    at_ms = store.now() + static_cast<int64_t>(queue.settings().unused_ms);
    store.set_timer(at_ms, key);
}

// --- exchanges -----------------------------------------------------------------------------------

std::string_view type_of(const Exchange& exchange) {
    if (exchange.delays) return kDelayedType;
    return kRoutingNames[std::to_underlying(exchange.routing) % std::size(kRoutingNames)];
}

Checked<FoundExchange> find_exchange(Store& store, const Bytes& name) {
    if (const auto id = store.get_as<Number>(key_of(Kind::ExchangeName, name))) {
        const auto* exchange = store.find<Exchange>(key_of(Kind::Exchange, id->value));
        CHECK(exchange, "the name of an exchange has its record");
        return FoundExchange{id->value, *exchange};
    }
    const Name read = Name::of(name);
    for (const auto& [local, routing] : kBuiltIn)
        if (local == read.local && check_host(store, read.host))
            return FoundExchange{0, {name, routing}};
    return fault(Code::NotFound, "no " + read.shown("exchange"));
}

Checked<bool> declare_exchange(Store& store, const Step& step) {
    const Name name = Name::of(step.name);
    if (name.local.empty()) return reserved(name, "exchange");
    const auto found = find_exchange(store, step.name);
    if (step.has(flag::kPassive))
        return found ? Checked<bool>(false) : std::unexpected(found.error());
    const Routing routing = TRY(routing_of(step));
    Exchange asked{step.name, routing, static_cast<uint16_t>(step.flags & kKeptFlags),
                   step.arguments};
    const std::optional<Bytes> alternate = TRY(alternate_of(asked.arguments));
    if (!found) {
        if (name.is_reserved()) return reserved(name, "exchange");
        TRY(check_right_to_create(step));
        TRY(check_line_breaks(name, "exchange"));
        TRY(check_host(store, name.host));
        TRY(store.check_room_for_definition(name.host));
        if (step.other.view() == kDelayedType)
            asked.delays = TRY(create_queue(store, queue_of_delays(name, store.next_number()))).id;
        store_exchange(store, asked);
        return true;
    }
    const Exchange& stored = found->exchange;
    const std::string thing = name.shown("exchange");
    if (type_of(stored) != step.other.view())
        return inequivalent(thing, "'type': received " + step.other.str() + " but current is " +
                                       std::string(type_of(stored)));
    TRY(compare_flags(thing, asked.flags, stored.flags));
    if (alternate != TRY(alternate_of(stored.arguments)))
        return inequivalent(thing, "'alternate-exchange'");
    return false;
}

Checked<bool> delete_exchange(Store& store, const Step& step) {
    const Name name = Name::of(step.name);
    if (name.local.empty() || name.is_reserved()) return reserved(name, "exchange");
    const auto found = find_exchange(store, step.name);
    if (!found) return false;
    if (step.has(flag::kIfUnused) && found->exchange.bindings > 0)
        return fault(Code::PreconditionFailed, name.shown("exchange") + " in use");
    drop_exchange(store, found->id, step.name);
    return true;
}

// --- bindings ------------------------------------------------------------------------------------

Checked<bool> bind(Store& store, const Step& step, const Bytes& connection) {
    Ends ends = TRY(ends_of(store, step, connection));
    TRY(check_binding(ends.source.exchange.routing, step.arguments));
    if (ends.source.exchange.routing == Routing::Hash) TRY(weight_of(step.key));
    if (store.get(binding_key(ends, step))) return false;
    TRY(store.check_room_for_definition(Name::of(ends.source.exchange.name).host));
    if (!ends.source.id) ends.source.id = store_exchange(store, ends.source.exchange);
    if (!ends.destination.id)
        ends.destination.id = step.other == step.name
                                  ? ends.source.id
                                  : store_exchange(store, ends.destination.exchange);
    const std::string key = binding_key(ends, step);
    ++store.head.definitions;
    store.shares.erase(ends.source.id);
    ++store.find<Exchange>(key_of(Kind::Exchange, ends.source.id))->bindings;
    store.put(key, encode(Binding{ends.destination.id, step.has(flag::kToExchange), step.key,
                                  step.arguments}));
    store.put(key_of(Kind::Inbound, ends.destination.id, key), kv::kPresent);
    return true;
}

Checked<bool> unbind(Store& store, const Step& step, const Bytes& connection) {
    const auto ends = ends_of(store, step, connection);
    if (!ends && ends.error().code == Code::NotFound) return false;
    if (!ends) return std::unexpected(ends.error());
    const std::string key = binding_key(*ends, step);
    if (!store.get(key)) return false;
    drop_binding(store, key, ends->destination.id);
    return true;
}

bool unbind_all(Store& store, uint64_t id) {
    for (const auto& [key, value] : store.with_prefix(key_of(Kind::Binding, id), store.budget)) {
        drop_binding(store, key.view(), decoded<Binding>(value).destination);
        store.spend();
    }
    for (const kv::Pair& pair : store.with_prefix(key_of(Kind::Inbound, id), store.budget)) {
        drop_binding(store, pair.key.view().substr(kIdBytes), id);
        store.spend();
    }
    return store.has_budget();
}

}  // namespace asterias::queue
