#include "facet/mqtt/operate.h"

#include <cmath>

#include "facet/mqtt/bridges.h"
#include "facet/mqtt/calls.h"
#include "facet/mqtt/messages.h"
#include "facet/mqtt/sessions.h"
#include "facet/mqtt/subscriptions.h"

namespace asterias::mqtt {
namespace {

constexpr size_t kRowsOfPage = 100;
constexpr int64_t kOverflowShownMs = 10 * 60 * 1000;

// The version is based on the commit time, so none is reused after a drop or a restore.
kv::Reply announce(Store& store, Feeds feeds) {
    feeds.version = std::max(feeds.version + 1, store.run().context.commit_time.value);
    store.head.feeds_version = feeds.version;
    store.put_as(key_of(Table::Feeds), feeds);
    kv::ring_all(store.run());
    return kv::Reply::number(1);
}

kv::Reply add_feed(Store& store, Feeds feeds, Feed feed) {
    if (feeds.all.size() >= kFeedsMax)
        return kv::Reply::error("ERR there are 64 feeds (mqtt-feeds-max); remove one");
    feed.session = store.new_number();
    store.inbox(feed.session) = Inbox{.holder = kFeeder, .link = feed.session};
    if (!subscribe(store, feed.session, feed.filter, {.qos = 1, .retained = Retained::Never}))
        return kv::Reply::error(kv::kSyntaxError);
    feeds.all.push_back(std::move(feed));
    return announce(store, std::move(feeds));
}

uint64_t age_s(const Store& store, int64_t since_ms) {
    return static_cast<uint64_t>(std::max<int64_t>(0, store.now() - since_ms) / 1000);
}

admin::MqttSurvey::Session row_of_session(Store& store, uint64_t session) {
    const Session record = store.find<Session>(key_of(Table::Session, session)).value();
    const Inbox& inbox = store.inbox(session).value();
    admin::MqttSurvey::Session row{
        record.client,       record.user,   record.node, age_s(store, record.since_ms),
        inbox.subscriptions, inbox.entries, inbox.bytes, inbox.dropped};
    if (record.expiry_s != kNeverExpires) row.expiry_s = record.expiry_s;
    if (record.will) row.will = record.will->topic.str();
    return row;
}

void add_rows(Store& store, const Survey& survey, admin::MqttSurvey& out) {
    const Table table = survey.kind == Survey::Kind::Sessions ? Table::Client : Table::Kept;
    const auto page =
        store.page(key_of(table, survey.prefix), key_of(table, survey.after), kRowsOfPage);
    out.more = page.has_more;
    for (const auto& [key, value] : page.items) {
        if (table == Table::Client) {
            out.sessions.push_back(
                row_of_session(store, members::decode<Number>(value).value().value));
            continue;
        }
        const Kept kept = members::decode<Kept>(value).value();
        out.retained.push_back({key.suffix(1).str(), kept.qos, kept.payload_bytes,
                                age_s(store, kept.content.stored_ms)});
    }
}

constexpr double kMinuteMs = 60'000;

// Returns the record as it is now, with these counts added.
Meters meters_with(Store& store, std::vector<uint64_t> counts) {
    Meters meters = store.find<Meters>(key_of(Table::Meters)).value_or(Meters());
    meters.all.resize(std::max(meters.all.size(), kCounts));
    counts.resize(kCounts);
    counts[std::to_underlying(Count::MessagesDropped)] +=
        store.head.dropped - std::exchange(meters.dropped_by_store, store.head.dropped);
    const int64_t passed_ms =
        std::max<int64_t>(0, store.now() - std::exchange(meters.at_ms, store.now()));
    for (size_t i = 0; i < kCounts; ++i) {
        Meter& meter = meters.all[i];
        meter.total += counts[i];
        meter.loads.resize(kLoadMinutes.size());
        for (size_t k = 0; k < kLoadMinutes.size(); ++k) {
            const double minutes = kLoadMinutes[k];
            const double kept = std::exp(-static_cast<double>(passed_ms) / (kMinuteMs * minutes));
            meter.loads[k] = static_cast<uint64_t>(static_cast<double>(meter.loads[k]) * kept) +
                             counts[i] * kLoadScale / kLoadMinutes[k];
        }
    }
    return meters;
}

}  // namespace

kv::Reply apply_change(Store& store, const Change& change) {
    using enum Change::Kind;
    if (change.kind == DeleteSession) {
        // A new session would use packet IDs again that the other broker may not have released.
        if (intrudes_on_bridge(store, {.verb = Verb::Connect, .name = change.client}))
            return kv::Reply::error(
                "ERR this session belongs to a bridge; run asterias mqtt bridge remove");
        const auto session = store.find<Number>(key_of(Table::Client, change.client));
        store.begin_step();
        if (session) end_session(store, session->value);
        return kv::Reply::number(session.has_value());
    }
    Feeds feeds = store.feeds();
    const Feed& given = change.feed;
    const auto feed = std::ranges::find(feeds.all, given.name, &Feed::name);
    const bool exists = feed != feeds.all.end();
    if (change.kind == AddFeed) {
        if (!exists) return add_feed(store, std::move(feeds), given);
        if (feed->filter != given.filter)
            return kv::Reply::error("ERR a feed of this name has another filter; remove it first");
        if (feed->queue == given.queue && feed->topic == given.topic) return kv::Reply::number(0);
        *feed = {given.name, given.filter, given.queue, given.topic, feed->session};
        return announce(store, std::move(feeds));
    }
    if (change.kind == DeleteFeed) {
        if (!exists) return kv::Reply::number(0);
        sweep(store, feed->session);
        feeds.all.erase(feed);
        return announce(store, std::move(feeds));
    }
    if (!exists || feed->session != given.session ||
        store.inbox(feed->session).value().first != change.from)
        return kv::Reply::error(kFedAlready);
    if (change.kind == Confirm) settle(store, feed->session, change.from, change.count);
    if (std::exchange(feed->trouble, given.trouble) != given.trouble)
        store.put_as(key_of(Table::Feeds), feeds);
    return kv::Reply::number(1);
}

kv::Reply take_survey(Store& store, const Survey& survey) {
    if (survey.kind == Survey::Kind::Bridges) return list_bridges(store);
    const Head& head = store.head;
    admin::MqttSurvey out;
    out.totals = {head.sessions, head.connected, head.subscriptions,
                  head.waiting,  head.retained,  head.dropped};
    if (store.now() - head.overflow_ms < kOverflowShownMs)
        if (const auto session = store.find<Session>(key_of(Table::Session, head.overflowing)))
            out.overflowing = session->client;
    for (const Feeds feeds = store.feeds(); const Feed& feed : feeds.all) {
        const Inbox& inbox = store.inbox(feed.session).value();
        out.feeds.push_back({feed.name, feed.filter, feed.queue, feed.topic, feed.trouble,
                             inbox.entries, inbox.first});
    }
    if (survey.kind != Survey::Kind::OneSession) {
        if (survey.kind != Survey::Kind::Totals) add_rows(store, survey, out);
    } else if (const auto session = store.find<Number>(key_of(Table::Client, survey.prefix))) {
        out.sessions.push_back(row_of_session(store, session->value));
        for (const Subscribed& one : subscriptions_of(store, session->value))
            out.subscriptions.push_back({one.filter, one.options.qos});
    }
    return kv::Reply::bulk(Bytes::copy(to_json(out).text()));
}

kv::Reply add_tally(Store& store, const Tally& tally) {
    store.put_as(key_of(Table::Meters), meters_with(store, tally.counts));
    return kv::Reply::ok();
}

Figures read_figures(Store& store, const Tally&) {
    const Head& head = store.head;
    return {.sessions = head.sessions,
            .connected = head.connected,
            .connected_most = std::max(head.connected, head.connected_most),
            .subscriptions = head.subscriptions,
            .waiting = head.waiting,
            .retained = head.retained,
            .meters = meters_with(store, {}).all};
}

}  // namespace asterias::mqtt
