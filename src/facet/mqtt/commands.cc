// The calls that the leader of @mqtt evaluates.
#include <charconv>

#include "core/collection/facet_store.h"
#include "core/store/lease.h"
#include "facet/mqtt/bridges.h"
#include "facet/mqtt/messages.h"
#include "facet/mqtt/operate.h"
#include "facet/mqtt/sessions.h"
#include "facet/mqtt/subscriptions.h"
#include "proto/mqtt/topic.h"

namespace asterias::mqtt {
namespace {

MqttOutcome outcome_of(const Fault& fault) { return {fault.reason, std::string(fault.why)}; }

bool owns(Store& store, uint64_t holder, const auto& asked) {
    const std::optional<Inbox>& inbox = store.inbox(asked.session);
    return inbox && inbox->holder == holder && inbox->link == asked.link;
}

// A QoS 2 packet id is stored together with the message, so a resend through any node is detected.
MqttOutcome take_message(Store& store, const Step& step, bool is_owner) {
    const Message& message = step.message.value();
    const std::string receipt = key_of(Table::Receipt, step.session, step.number);
    if (message.qos == 2 && store.get(receipt)) return {};
    const bool deletes = message.retain && message.payload.empty();
    if (!deletes && is_reserved(message.topic.view()))
        return {Reason::NotAuthorized, "only the broker publishes below $SYS/broker"};
    if (store.run().c.number == std::to_underlying(Call::FrugalOrders) && !deletes)
        return {Reason::QuotaExceeded, "a disk or the quota of @mqtt is full; run asterias why"};
    const auto has_matched =
        publish(store, message, step.session, is_owner ? Source::Client : Source::ReplacedClient);
    if (!has_matched) return outcome_of(has_matched.error());
    // After Success, the connection puts this step's stamp on its live messages. If a replaced one
    // did so, the doors would drop all live messages of its successor, whose stamp is lower.
    if (!is_owner) return {Reason::NoSubscribers};
    if (message.qos < 2) return {*has_matched ? Reason::Success : Reason::NoSubscribers};
    store.put_as(receipt, Number());
    ++store.inbox(step.session)->receipts;
    return {};
}

// A repeated PUBREL also succeeds, because MQTT.js would otherwise report its message as failed.
MqttOutcome release_packet_id(Store& store, const Step& step) {
    const std::string receipt = key_of(Table::Receipt, step.session, step.number);
    if (!store.get(receipt)) return {};
    store.remove(receipt);
    --store.inbox(step.session)->receipts;
    return {};
}

MqttOutcome run_step(Store& store, const Hold& by, const Step& step) {
    if (step.verb == Verb::Connect && intrudes_on_bridge(store, step))
        return {Reason::NotAuthorized,
                "only the present bridge of this name may use this client id"};
    if (step.verb == Verb::Connect) return connect(store, by, step);
    // QoS 0 is accepted even from a replaced connection, since the client never resends it.
    // A connection with a will asks for a refusal instead, because nothing may follow its will.
    const bool is_sent_once =
        step.verb == Verb::Publish && step.message.value().qos == 0 && !step.is_clean;
    const bool is_owner = owns(store, by.holder, step);
    if (!is_sent_once && !is_owner) return {Reason::TakenOver};
    switch (step.verb) {
        case Verb::Publish:
            return take_message(store, step, is_owner);
        case Verb::Release:
            return release_packet_id(store, step);
        case Verb::Subscribe:
            if (const auto made = subscribe(store, step.session, step.name, step.options); !made)
                return outcome_of(made.error());
            [[fallthrough]];
        case Verb::Replay: {
            const bool has_more = replay(store, step.session, step.name);
            return {.next = store.inbox(step.session)->next, .is_replaying = has_more};
        }
        case Verb::Unsubscribe:
            if (!unsubscribe(store, step.session, step.name)) return {Reason::NoSubscription};
            return {};
        case Verb::Receive:
            mark_received(store, step.session, step.number);
            return {};
        case Verb::Settle:
            settle(store, step.session, step.number, step.count);
            return {};
        case Verb::Disconnect:
            disconnect(store, step.session, &step);
            return {};
        default:
            return {Reason::Unspecified, "the leader of @mqtt does not know this step"};
    }
}

kv::Reply run_orders(Store& store, const MqttRequestBatch& orders) {
    const std::string key = key_of(Table::Holder, orders.holder);
    auto holder = store.get_as<Holder>(key);
    if (!holder || holder->released_to) return kv::Reply::nil();
    if (orders.sequence == holder->sequence) return kv::Reply::bulk(holder->report);
    if (orders.sequence != ++holder->sequence) return kv::Reply::nil();
    Report report;
    for (size_t i = 0; i < orders.steps.size() && store.has_budget(); ++i) {
        store.begin_step();
        if (i == 0) report.first_stamp = store.head.stamp;
        report.outcomes.push_back(run_step(store, {orders.holder, holder->node}, orders.steps[i]));
    }
    holder->report = members::encode(report);
    store.put_as(key, *holder);
    return kv::Reply::bulk(holder->report);
}

kv::Reply begin_hold(Store& store, const Hold& hold) {
    const std::string key = key_of(Table::Holder, hold.holder);
    const Holder holder = store.get_as<Holder>(key).value_or(Holder{hold.node});
    if (holder.released_to) return kv::Reply::nil();
    store.put_as(key, holder);
    kv::begin_lease(store.run(), lease_of(Lease::Holder, hold.holder),
                    kGatewayLeaseTime / milliseconds(1), store.run().context.era);
    return kv::Reply::bulk(members::encode(Pages{.feeds = store.feeds()}));
}

Pages read_pages(Store& store, const Fetch& fetch) {
    Pages all;
    for (size_t i = 0; i < fetch.wants.size() && store.has_budget(); ++i) {
        const Want& want = fetch.wants[i];
        all.pages.push_back(owns(store, fetch.holder, want) ? read_inbox(store, want)
                                                            : Page{.is_lost = true});
        if (store.is_upgraded()) all.stamps.push_back(std::move(all.pages.back().stamps));
    }
    if (fetch.feeds_version != store.head.feeds_version) all.feeds = store.feeds();
    return all;
}

kv::Reply on_lease_end(kv::Run& evaluation) {
    const std::string_view id = evaluation.c.values[0].view();
    if (evaluation.keys.size() != 1 || id.empty()) return kv::Reply::error(kv::kSyntaxError);
    Store store(evaluation);
    kv::end_lease(evaluation, id);
    store.begin_step();
    const auto kind = static_cast<Lease>(id[0]);
    uint64_t number = 0;
    std::from_chars(id.begin() + 1, id.end(), number);
    if (kind == Lease::Retained) forget_retained(store, id.substr(1));
    if (kind == Lease::Holder) release(store, number);
    if (kind == Lease::Expiry) end_session(store, number);
    if (kind == Lease::Will) send_will(store, number);
    if (kind == Lease::Sweep) sweep(store, number);
    store.finish();
    return kv::Reply::ok();
}

}  // namespace
}  // namespace asterias::mqtt

namespace asterias::kv {

Reply mqtt_timer(Run& run) { return mqtt::on_lease_end(run); }

#define ROWS_OF "facet/mqtt/commands.def"
#define HANDLER(name, handler) \
    Reply name(Run& run) { return evaluate_call(run, mqtt::handler); }
#include "facet/all/commands.def"

}  // namespace asterias::kv
