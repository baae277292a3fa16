// The queue commands of the Redis port.
#include "base/ascii.h"
#include "base/names/cluster_queues.h"
#include "base/text.h"
#include "core/store/well_formed.h"
#include "facet/parse/use.h"
#include "facet/queue/api.h"
#include "facet/queue/groups/mail.h"
#include "facet/queue/groups/places.h"
#include "facet/queue/message_store.h"
#include "facet/queue/messages.h"
#include "facet/queue/policy/governing.h"
#include "facet/queue/requests.h"
#include "facet/queue/root_prefix.h"
#include "facet/queue/store.h"
#include "facet/queue/tasks.h"
#include "facet/queue/topology.h"
#include "wire/json/json.h"

namespace asterias::queue {
namespace {

// Messages, queues and exchanges as the Redis port shows them.

// Requires: the message has its content. Only a message that was taken has a receipt.
kv::Reply message_reply(const Store& store, const Message& message, std::string_view receipt = {});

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

// Whether its messages are meant to expire into another queue, as Celery's delayed tasks are. A
// queue whose consumers have failed differs in that it has had messages acknowledged.
bool is_delay(Store& store, const Queue& queue) {
    const Settings& settings = queue.settings();
    const State& state = queue.state;
    if (settings.dead_letters <= DeadLetters::Beside || state.consumers + state.acked > 0)
        return false;
    if (settings.max_age_ms != kNone) return true;
    if (state.ready == 0) return state.dead > 0 && state.delivered == 0;
    return Front(store, queue).peek().expires_ms != 0;
}

api::QueueRow figures_of(Store& store, const Queue& queue) {
    const State& state = queue.state;
    api::QueueRow row{.name = queue.definition.name,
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
    if (is_delay(store, queue)) row.is_delay = true;
    return row;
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

// Returns one page of the records whose keys are `base` and a name.
std::vector<kv::Pair> page_of(Store& store, const std::string& base, const Request& request) {
    std::string_view start = request.prefix.view();
    const bool is_for_root = take_prefix(start, kRootPrefix);
    const std::string prefix = base + std::string(start);
    const std::string from = request.after.empty() ? "" : base + request.after.str() + '\0';
    const uint64_t count = request.count.value_or(kListed);
    std::vector<kv::Pair> page = store.with_prefix(prefix, count, from);
    if (!is_for_root) return page;
    static_assert(std::size(kClusterPrefixes) == 2);
    for (const std::string_view left_out :
         {std::string_view("@"), kClusterPrefixes[0], kClusterPrefixes[1]}) {
        const Bytes gap = Bytes::copy(base + std::string(left_out));
        const auto first = std::ranges::find_if(
            page, [&gap](const kv::Pair& pair) { return pair.key.view().starts_with(gap.view()); });
        if (first == page.end()) continue;
        page.erase(first, page.end());
        const std::vector<kv::Pair> rest =
            store.with_prefix(prefix, count - page.size(), kv::after_prefix(gap).str());
        page.insert(page.end(), rest.begin(), rest.end());
    }
    return page;
}

Checked<Queue> any_queue(Store& store, const Bytes& name) {
    const auto queue = store.queue(name);
    return queue ? *queue : find_queue(store, name, {});
}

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
    const auto properties = amqp::Properties::read(visible_properties(message));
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

// The commands that only read.
Checked<Reply> peek(Store& store, const Request& request) {
    const Queue queue = TRY(any_queue(store, request.step.name));
    if (!queue.definition.holds_delays()) TRY(find_queue(store, request.step.name, {}));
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
    for (const kv::Pair& pair : page_of(store, key_of(Kind::QueueName), request))
        all.items.push_back(kv::to_reply(
            figures_of(store, store.queue(decoded<Number>(pair.value).value).value())));
    return all;
}

Checked<Reply> list_exchanges(Store& store, const Request& request) {
    Reply all = Reply::list();
    for (const kv::Pair& pair : page_of(store, key_of(Kind::ExchangeName), request)) {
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
    Reply all = Reply::list();
    for (const auto& [key, value] :
         page_of(store, key_of_policy(request.is_operator, {}), request)) {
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
    for (const kv::Pair& pair : page_of(store, key_of(Kind::Host), rest))
        all.items.push_back(Reply::bulk(pair.key.suffix(1)));
    return all;
}

constexpr std::string_view kLeaseOver =
    "NOLEASE nothing was done: this message is acknowledged already, or its lease has ended and it "
    "is delivered again. Prolong a lease with QUEUE.EXTEND";

// A command that is refused changes nothing.
template <typename Evaluate>
Reply with_request(kv::Run& run, Evaluate evaluate) {
    const auto call = static_cast<Call>(run.c.number);
    const int64_t place = run.c.number2;  // see groups/places.h
    const bool is_routed = call == Call::Publish && place == kRouted;
    const std::span<const Bytes> words(run.c.values);
    auto request = read_request(call, words.first(words.size() - is_routed));
    if (!request) return kv::error_of(request.error().context);
    if (is_routed) request->step.targets = decoded<Targets>(words.back()).queues;
    Store store(run);
    if (call == Call::Create && place < kRouted)
        store.groups = static_cast<size_t>(kRouted - place);
    if (is_for_home(call) && !check_place(store, request->step.name, static_cast<uint64_t>(place)))
        return Reply::error(kv::kQueueElsewhere);
    Checked<Reply> reply = evaluate(store, *request);
    store.groups = 0;
    if (!reply) return error_reply(reply.error());
    if (reply->kind != Reply::Kind::Error && run.c.is_write()) conclude(store);
    return std::move(*reply);
}

Reply reply_with(uint64_t number) { return Reply::number(static_cast<int64_t>(number)); }

// Runs `change`, and replies with its result: whether it changed anything, or how much.
template <typename Change>
Reply with_change(kv::Run& run, Change change) {
    return with_request(run, [&change](Store& store, const Request& request) -> Checked<Reply> {
        return reply_with(TRY(change(store, request.step)));
    });
}

Checked<Reply> put_message(Store& store, const Request& request) {
    const Queue queue = TRY(need_queue(store, request.step.name));
    const Name name = Name::of(request.step.name);
    Step step = request.step;
    step.name = name.beside("");
    step.key = Bytes::copy(name.local);
    const Published published = put_into(store, {queue.id}, step, IfFull::RefuseAll);
    if (!published.refusal.empty()) return fault(kQueueFull, published.refusal);
    return reply_with(published.id);
}

Checked<Reply> publish_message(Store& store, const Request& request) {
    LastRoute none;
    const Published published = TRY(publish(store, request.step, IfFull::RefuseAll, none));
    if (!published.refusal.empty()) return fault(kQueueFull, published.refusal);
    return reply_with(published.queues);
}

Checked<Reply> take_messages(Store& store, const Request& request) {
    if (!store.queue(request.step.name)) {
        TRY(check_host(store, Name::of(request.step.name).host));
        return Reply::nil_array();
    }
    const Queue queue = TRY(find_queue(store, request.step.name, {}));
    if (queue.state.is_consumed_alone || !queue.state.active.empty())
        return fault(Code::ResourceLocked,
                     Name::of(request.step.name).shown("queue") + " has an exclusive consumer");
    Reply all = Reply::list();
    for (auto& [receipt, message] : take(store, queue, request.count.value_or(1),
                                         request.lease_ms.value_or(queue.settings().lease_ms))) {
        if (request.is_as_amqp) {
            Message shown = message;
            hide_count(store, shown);
            message.content.properties = delivered_properties(shown);
        }
        all.items.push_back(message_reply(store, message, receipt));
    }
    return all.items.empty() ? Reply::nil_array() : all;
}

// Implements QUEUE.ACK and QUEUE.NACK.
Checked<Reply> end_leases(Store& store, const Request& request) {
    const Queue queue = TRY(find_queue(store, request.step.name, {}));
    for (const Bytes& receipt : request.receipts) {
        auto message = end_lease(store, queue, receipt.view());
        if (!message) return Reply::error(kLeaseOver);
        if (store.run().c.number == static_cast<int64_t>(Call::Ack))
            acknowledge(store, *message);
        else if (request.is_dead)
            reject(store, std::move(*message), DeadLetters::Beside);
        else
            give_back(store, std::move(*message),
                      request.is_untried ? Return::Unseen : Return::Failed,
                      request.delay_ms.value_or(kNone));
    }
    return reply_with(request.receipts.size());
}

Checked<Reply> extend(Store& store, const Request& request) {
    const Queue queue = TRY(find_queue(store, request.step.name, {}));
    return extend_lease(store, queue, request.receipts[0].view(), *request.lease_ms)
               ? Reply::ok()
               : Reply::error(kLeaseOver);
}

Checked<uint64_t> delete_named(Store& store, const Step& step) {
    const Queue queue = TRY(find_queue(store, step.name, {}));
    TRY(check_deletion(queue, step));
    return delete_queue(store, queue);
}

Checked<uint64_t> purge_named(Store& store, const Step& step) {
    return purge(store, TRY(find_queue(store, step.name, {})));
}

Checked<Reply> retry_named(Store& store, const Request& request) {
    const Queue queue = TRY(find_queue(store, request.step.name, {}));
    return reply_with(TRY(retry(store, queue, request.count.value_or(kCountMax))));
}

Checked<Reply> set_named_policy(Store& store, const Request& request) {
    return reply_with(TRY(set_policy(store, request)));
}

Checked<Reply> delete_named_policy(Store& store, const Request& request) {
    return reply_with(delete_policy(store, request));
}

void change_settings(Settings& settings, const Request& request) {
    settings.has_chosen_overflow |= request.overflow.has_value();
    settings.lease_ms = request.lease_ms.value_or(settings.lease_ms);
    settings.backoff_ms = request.backoff_ms.value_or(settings.backoff_ms);
    settings.backoff_max_ms = request.backoff_max_ms.value_or(settings.backoff_max_ms);
    settings.backs_off_claims |= request.backoff_ms.has_value();
    settings.attempts = request.attempts.value_or(settings.attempts);
    settings.max_length = request.max_length.value_or(settings.max_length);
    settings.max_bytes = request.max_bytes.value_or(settings.max_bytes);
    settings.max_age_ms = request.max_age_ms.value_or(settings.max_age_ms);
    settings.dedup_ms = request.dedup_ms.value_or(settings.dedup_ms);
    settings.overflow = request.overflow.value_or(settings.overflow);
    // Without a dead-letter queue, a message that runs out of attempts would be deleted.
    if (request.attempts.value_or(kNone) != kNone && settings.dead_letters == DeadLetters::Nowhere)
        settings.dead_letters = DeadLetters::Beside;
    if (request.dead_queue.empty()) return;
    settings.dead_letters = DeadLetters::ToQueue;
    settings.dead_exchange = {};
    settings.dead_key = Bytes::copy(Name::of(request.dead_queue).local);
}

Checked<Reply> create(Store& store, const Request& request) {
    const bool is_new = !store.queue(request.step.name);
    const Queue queue = TRY(request.is_declaration || Name::of(request.step.name).is_reserved()
                                ? declare_queue(store, request.step, {})
                                : need_queue(store, request.step.name));
    TRY(find_queue(store, request.step.name, {}));  // fails if the queue is exclusive
    Definition& definition = *store.find<Definition>(key_of(Kind::Definition, queue.id));
    if (definition.origin == Origin::Implicit) definition.origin = Origin::Created;
    // Only the limits among the arguments of AMQP drop the oldest message by default.
    if (Settings& own = definition.settings; is_new && (request.max_length || request.max_bytes) &&
                                             !own.has_limit() && !own.has_chosen_overflow)
        own.overflow = Overflow::Reject;
    change_settings(definition.settings, request);
    govern(store, queue);
    note_use(store, queue);
    // The timer of an unused queue is at its home, where a definition starts it anew.
    if (!is_new && queue.is_remote() && queue.settings().unused_ms != kNone)
        post_definition(store, queue.id, queue.definition);
    store.want(BackgroundTask::Serve, queue.id);
    return reply_with(is_new);
}

Checked<Reply> set_host_meta(Store& store, const Request& request) {
    TRY(check_host(store, request.step.name.view()));
    const std::string key = key_of(Kind::HostMeta, request.step.name);
    request.step.arguments.empty() ? store.remove(key) : store.put(key, request.step.arguments);
    return Reply::ok();
}

Checked<Reply> get_host_meta(Store& store, const Request& request) {
    TRY(check_host(store, request.step.name.view()));
    const Bytes table = store.get(key_of(Kind::HostMeta, request.step.name)).value_or(Bytes());
    return Reply::bulk(Bytes::copy(amqp::to_json(amqp::read_table(table))));
}

}  // namespace

}  // namespace asterias::queue

namespace asterias::kv {

using queue::with_change, queue::with_request;

Reply queue_put(Run& run) { return with_request(run, queue::put_message); }
Reply queue_take(Run& run) { return with_request(run, queue::take_messages); }
Reply queue_ack(Run& run) { return with_request(run, queue::end_leases); }
Reply queue_extend(Run& run) { return with_request(run, queue::extend); }
Reply queue_create(Run& run) { return with_request(run, queue::create); }
Reply queue_peek(Run& run) { return with_request(run, queue::peek); }
Reply queue_info(Run& run) { return with_request(run, queue::describe); }
Reply queue_list(Run& run) { return with_request(run, queue::list_queues); }
Reply exchange_publish(Run& run) { return with_request(run, queue::publish_message); }
Reply exchange_list(Run& run) { return with_request(run, queue::list_exchanges); }
Reply exchange_bindings(Run& run) { return with_request(run, queue::list_bindings); }
Reply exchange_create(Run& run) { return with_change(run, queue::declare_exchange); }
Reply exchange_delete(Run& run) { return with_change(run, queue::delete_exchange); }

Reply queue_delete(Run& run) { return with_change(run, queue::delete_named); }
Reply queue_purge(Run& run) { return with_change(run, queue::purge_named); }
Reply queue_retry(Run& run) { return with_request(run, queue::retry_named); }

Reply queue_import(Run& run) {
    return with_request(run, [](queue::Store& store, const queue::Request& request) {
        return queue::import_messages(store, request.step.name, request.imported,
                                      request.restore_ms);
    });
}

Reply exchange_bind(Run& run) {
    return with_change(run, [](auto& store, auto& step) { return queue::bind(store, step, {}); });
}

Reply exchange_unbind(Run& run) {
    return with_change(run, [](auto& store, auto& step) { return queue::unbind(store, step, {}); });
}

Reply policy_list(Run& run) { return with_request(run, queue::list_policies); }
Reply policy_set(Run& run) { return with_request(run, queue::set_named_policy); }
Reply policy_delete(Run& run) { return with_request(run, queue::delete_named_policy); }

Reply vhost_list(Run& run) {
    if (run.c.number2 == kAskForUse) return queue::reply_with(queue::Store(run).head.definitions);
    return with_request(run, queue::list_hosts);
}

Reply vhost_set_meta(Run& run) { return with_request(run, queue::set_host_meta); }
Reply vhost_get_meta(Run& run) { return with_request(run, queue::get_host_meta); }

Reply vhost_create(Run& run) {
    return with_change(
        run, [](auto& store, auto& step) { return queue::create_host(store, step.name); });
}

Reply vhost_delete(Run& run) {
    return with_change(
        run, [](auto& store, auto& step) { return queue::delete_host(store, step.name); });
}

}  // namespace asterias::kv
