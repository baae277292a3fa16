#include "facet/queue/groups/places.h"

#include <algorithm>

#include "core/store/command.h"
#include "core/store/slot.h"
#include "facet/queue/api.h"
#include "facet/queue/groups/mail.h"
#include "facet/queue/routing.h"
#include "facet/queue/tasks.h"
#include "facet/queue/topology.h"

namespace asterias::queue {
namespace {

constexpr size_t kPlacesEnough = 8192;  // a reply ends with the route that reaches this number

// True if the step publishes to exactly the queue that its routing key names.
bool names_its_queue(const Step& step) {
    return step.keys.empty() && (step.name.empty() || Name::of(step.name).local.empty());
}

Route route_for(Store& store, const Question& question) {
    if (question.keys.empty()) {
        const auto queue = store.queue(question.name);
        if (!queue || queue->definition.holds_delays()) return {};
        return {.places = {{queue->definition.home, queue->id}}};
    }
    const auto found = find_exchange(store, question.name);
    if (!found || found->exchange.flags & flag::kInternal) return {Route::Kind::Refused};
    bool lacks_properties = false;
    const auto properties = [&] {
        lacks_properties = !question.properties;
        return question.properties.value_or(Bytes());
    };
    const auto queues = route(store, {question.name, question.keys, properties});
    if (lacks_properties) return {Route::Kind::NeedsProperties};
    if (!queues) return {Route::Kind::Refused};
    Route answer;
    for (const uint64_t id : *queues)
        answer.places.push_back({store.queue(id)->definition.home, id});
    std::ranges::sort(answer.places);
    return answer;
}

}  // namespace

kv::Command command_in(Group group, Call call, std::vector<Bytes> words) {
    return kv::facet_call(facet_of(group), std::to_underlying(call), std::move(words));
}

Question question_of(const Step& step, bool with_properties) {
    if (step.verb != Verb::Publish) return {step.name};
    if (names_its_queue(step)) return {Name::of(step.name).beside(step.key.view())};
    Question question{step.name, step.keys};
    question.keys.push_back(step.key);
    if (with_properties) question.properties = step.content.properties;
    return question;
}

bool is_for_home(Call call) {
    using enum Call;
    constexpr Call kCalls[] = {Put,   Take,  Ack,  Nack, Extend, Delete,
                               Purge, Retry, Peek, Info, Import};
    return std::ranges::count(kCalls, call) > 0;
}

void fill_page(kv::Reply& page, kv::Reply of_group) {
    const auto rows = kv::rows_from_reply<api::QueueRow>(page);
    for (kv::Reply& row : of_group.items) {
        const Bytes name = kv::from_reply<api::QueueRow>(row).name;
        const auto same = std::ranges::lower_bound(rows, name, {}, &api::QueueRow::name);
        if (same != rows.end() && same->name == name)
            page.items[same - rows.begin()] = std::move(row);
    }
}

// The hash is that of keys, so queues with the same hash tag get the same home.
Group choose_home(const Store& store, const Definition& definition) {
    if (store.groups == 0 || !definition.owner.empty() || definition.flags & flag::kAutoDelete)
        return kOwner;
    return 1 + kv::slot_of(definition.name.view()) % std::min(store.groups, kv::kQueueGroupsMax);
}

std::unexpected<amqp::Fault> elsewhere() { return fault(kElsewhere, "in another group"); }

Checked<> check_place(Store& store, const Bytes& name, uint64_t expected) {
    if (expected == 0 && !store.head.has_placed) return {};
    const auto queue = store.queue(name);
    if (!queue) return expected == 0 ? Checked<>() : elsewhere();
    if (queue->is_remote() || (expected != 0 && queue->id != expected)) return elsewhere();
    return {};
}

// A gateway caches the place of a name, and ids begin again after the keyspaces were dropped.
Checked<> check_targets(Store& store, const Step& step) {
    if (step.targets.size() == 1 && names_its_queue(step))
        return check_place(store, question_of(step, false).name, step.targets[0]);
    for (const uint64_t id : step.targets)
        if (const auto queue = store.queue(id); !queue || queue->is_remote()) return elsewhere();
    return {};
}

}  // namespace asterias::queue

namespace asterias::kv {

Reply queue_route(Run& run) {
    queue::Store store(run);
    Reply all = Reply::list();
    size_t places = 0;
    for (const Bytes& encoded : run.c.values) {
        const auto question = queue::decode<queue::Question>(encoded);
        if (!question) return Reply::error(kSyntaxError);
        const queue::Route route = queue::route_for(store, *question);
        all.items.push_back(Reply::bulk(queue::encode(route)));
        places += route.places.size();
        if (places >= queue::kPlacesEnough) break;
    }
    return all;
}

// If the queue cannot be created, the command that needs it reports the reason.
Reply queue_place(Run& run) {
    const auto placing = queue::decode<queue::Placing>(run.c.values[0]);
    if (!placing) return Reply::error(kSyntaxError);
    queue::Store store(run);
    store.groups = placing->groups;
    if (!placing->name.empty()) std::ignore = queue::need_queue(store, placing->name);
    store.groups = 0;
    for (const uint64_t id : placing->missing)
        if (const auto found = store.queue(id); found && found->is_remote())
            queue::post_definition(store, id, found->definition);
    queue::conclude(store);
    return Reply::ok();
}

}  // namespace asterias::kv
