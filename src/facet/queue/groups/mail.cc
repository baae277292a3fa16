#include "facet/queue/groups/mail.h"

#include "base/mutant.h"
#include "facet/queue/messages.h"
#include "facet/queue/tasks.h"
#include "facet/queue/topology.h"

namespace asterias::queue {
namespace {

constexpr size_t kParcelsOfPage = 512, kBytesOfPage = 1024 * 1024;
constexpr std::string_view kParcelsMissed =
    "TRYAGAIN nothing was done: this group has not received the earlier parcels";

Link link_to(Store& store, Group peer) {
    return store.get_as<Link>(key_of(Kind::Link, peer)).value_or(Link());
}

Mail collect_mail(Store& store, const Position& from) {
    const Link link = link_to(store, from.peer);
    Mail mail{link.applied, link.posted};
    for (const auto& [key, value] : store.with_prefix(key_of(Kind::Link), kv::kQueueGroupsMax))
        if (const auto other = decoded<Link>(value); other.forgotten < other.posted)
            mail.waiting.push_back(number_at(key.view(), 1));
    if (from.number >= link.posted) return mail;
    size_t bytes = 0;
    for (const kv::Pair& pair :
         store.range(key_of(Kind::Parcel, from.peer, std::max(from.number, link.forgotten) + 1),
                     key_of(Kind::Parcel, from.peer, link.posted + 1), kParcelsOfPage)) {
        auto parcel = decoded<Parcel>(pair.value);
        if (parcel.message) load_content(store, *parcel.message);
        Bytes whole = encode(parcel);
        bytes += whole.size();
        if (bytes > kBytesOfPage && !mail.parcels.empty()) break;
        mail.parcels.push_back(std::move(whole));
    }
    return mail;
}

// A queue of the same name remains only if the owner has lost it, so no client can reach it.
void define_queue(Store& store, uint64_t id, Definition definition) {
    definition.home = kOwner;
    if (auto* stored = store.find<Definition>(key_of(Kind::Definition, id))) {
        *stored = std::move(definition);
    } else {
        if (const auto orphan = store.queue(definition.name)) delete_queue(store, *orphan);
        store_queue(store, id, std::move(definition));
    }
    note_use(store, *store.queue(id));
    store.want(BackgroundTask::Serve, id);
}

// Between the deletion of a queue and the owner's Drop, a tombstone keeps the queue from returning.
void receive_from_owner(Store& store, Parcel parcel) {
    using enum Parcel::Kind;
    const auto queue = store.queue(parcel.queue);
    const std::string tombstone = key_of(Kind::Tombstone, parcel.queue);
    if (parcel.kind == Drop) {
        if (queue) delete_queue(store, *queue);
        return store.remove(tombstone);
    }
    const bool is_deleted = !queue && store.get(tombstone);
    if (parcel.kind == Define)
        return is_deleted
                   ? post(store, kOwner, {Gone, parcel.queue})
                   : define_queue(store, parcel.queue, decoded<Definition>(parcel.definition));
    if (!queue && !is_deleted && parcel.kind == Arrive) {
        parcel.kind = Missing;
        return post(store, kOwner, std::move(parcel));
    }
    if (!queue) return parcel.message ? release_content(store, *parcel.message) : void();
    if (parcel.kind == Arrive)
        return admit(store, *queue, std::move(parcel.message.value()), parcel.arrival);
    queue->state.dead -= queue->state.dead > 0;
    if (parcel.kind == Dropped) return void(++queue->state.dropped);
    await_route(store, *queue, std::move(parcel.message.value()), parcel.reason, parcel.pause_ms);
}

void receive_at_owner(Store& store, Group from, Parcel parcel) {
    using enum Parcel::Kind;
    auto found = store.queue(parcel.queue);
    if (found && found->definition.home != from) found.reset();
    if (parcel.kind == Gone)
        return found ? void(delete_queue(store, *found)) : post(store, from, {Drop, parcel.queue});
    Message& message = parcel.message.value();
    if (!found) return release_content(store, message);
    if (parcel.kind == Bury)
        return bury(store, *found, std::move(message), parcel.reason, parcel.otherwise,
                    parcel.pause_ms);
    if (parcel.kind == Revive) return revive(store, *found, std::move(message));
    post_definition(store, found->id, found->definition);
    admit(store, *found, std::move(message), parcel.arrival);
}

void receive(Store& store, Group from, Parcel parcel) {
    if (auto& message = parcel.message) {
        message->apart = 0;
        message->is_shared = false;
        attach_content(store, *message, std::exchange(message->content, {}), 1);
    }
    from == kOwner ? receive_from_owner(store, std::move(parcel))
                   : receive_at_owner(store, from, std::move(parcel));
    store.spend();
}

kv::Reply deliver_mail(Store& store, const Delivery& delivery) {
    uint64_t applied = link_to(store, delivery.from).applied;
    if (applied < delivery.after) return kv::Reply::error(kParcelsMissed);
    store.become(delivery.to);
    for (const Bytes& encoded : delivery.parcels) {
        auto parcel = decoded<Parcel>(encoded);
        if (parcel.number <= applied && !MUTANT(queue_parcel_applied_twice)) continue;
        applied = std::max(applied, parcel.number);
        receive(store, delivery.from, std::move(parcel));
        if (!store.has_budget()) break;
    }
    // The link is read again, because the parcels may have been answered.
    if (Link link = link_to(store, delivery.from); std::exchange(link.applied, applied) != applied)
        store.put_as(key_of(Kind::Link, delivery.from), link);
    conclude(store);
    return kv::Reply::number(static_cast<int64_t>(applied));
}

}  // namespace

void post(Store& store, Group to, Parcel parcel) {
    Link link = link_to(store, to);
    link.posted = parcel.number = store.next_number();
    store.put_as(key_of(Kind::Link, to), link);
    store.put_as(key_of(Kind::Parcel, to, parcel.number), parcel);
    if (!std::exchange(store.has_posted, true)) kv::ring(store.run(), kMailNotification);
}

void post_definition(Store& store, uint64_t id, const Definition& definition) {
    post(store, definition.home,
         {.kind = Parcel::Kind::Define, .queue = id, .definition = encode(definition)});
}

// Clients that wait for a message of the queue have to wait at the owner from now on.
void post_deletion(Store& store, const Queue& queue) {
    if (queue.is_remote())
        return post(store, queue.definition.home, {Parcel::Kind::Drop, queue.id});
    if (store.head.group == kOwner) return;
    store.put(key_of(Kind::Tombstone, queue.id), kv::kPresent);
    post(store, kOwner, {Parcel::Kind::Gone, queue.id});
    kv::ring(store.run(), notification_of_queue(queue.definition.name.view()));
}

bool forget_parcels(Store& store, Group peer) {
    Link link = link_to(store, peer);
    for (const auto& [key, value] :
         store.range(key_of(Kind::Parcel, peer, link.swept + 1),
                     key_of(Kind::Parcel, peer, link.forgotten + 1), store.budget)) {
        const auto parcel = decoded<Parcel>(value);
        if (parcel.message) release_content(store, *parcel.message);
        store.remove(key.view());
        link.swept = parcel.number;
        store.spend();
    }
    store.put_as(key_of(Kind::Link, peer), link);
    return store.has_budget();
}

}  // namespace asterias::queue

namespace asterias::kv {

Reply queue_collect(Run& run) {
    const auto position = queue::decode<queue::Position>(run.c.values[0]);
    if (!position) return Reply::error(kSyntaxError);
    queue::Store store(run);
    return Reply::bulk(queue::encode(queue::collect_mail(store, *position)));
}

Reply queue_deliver(Run& run) {
    const auto delivery = queue::decode<queue::Delivery>(run.c.values[0]);
    if (!delivery) return Reply::error(kSyntaxError);
    queue::Store store(run);
    return queue::deliver_mail(store, *delivery);
}

Reply queue_forget(Run& run) {
    const auto position = queue::decode<queue::Position>(run.c.values[0]);
    if (!position) return Reply::error(kSyntaxError);
    queue::Store store(run);
    queue::Link link = queue::link_to(store, position->peer);
    link.forgotten = std::max(link.forgotten, std::min(position->number, link.posted));
    store.put_as(queue::key_of(queue::Kind::Link, position->peer), link);
    store.want(queue::BackgroundTask::Forget, position->peer);
    queue::conclude(store);
    return Reply::ok();
}

}  // namespace asterias::kv
