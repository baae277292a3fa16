// The queue commands of the Redis port.
#include "core/store/well_formed.h"
#include "facet/parse/use.h"
#include "facet/queue/groups/mail.h"
#include "facet/queue/leases.h"
#include "facet/queue/policy/governing.h"
#include "facet/queue/replies.h"
#include "facet/queue/tasks.h"
#include "facet/queue/topology.h"

namespace asterias::queue {
namespace {

using kv::Reply;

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
        if (request.is_as_amqp) message.content.properties = delivered_properties(message);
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
        return queue::import_messages(store, request.step.name, request.imported);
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
