// The calls that the leaders of @topics and of the log groups evaluate.
#include "core/collection/facet_store.h"
#include "core/store/lease.h"
#include "facet/topic/import.h"
#include "facet/topic/producer_list.h"
#include "facet/topic/producers.h"
#include "facet/topic/reading.h"
#include "facet/topic/tasks.h"

namespace asterias::topic {
namespace {

using kv::Reply;

constexpr errors::Text kTooManyTopics{
    "ERR the cluster has 100000 topics (topics-max); delete one first", errors::TooManyTopics};

Reply bad_call() { return Reply::error(kv::kSyntaxError); }

bool is_possible(const Change& change) {
    const std::optional<Topic>& before = change.before;
    const std::optional<Topic>& after = change.after;
    if (!after) return before.has_value();
    if (!check_name(after->name) || after->id == 0 || after->partitions < 1 ||
        after->partitions > kTopicPartitionsMax)
        return false;
    return !before || (before->name == after->name && before->id == after->id &&
                       before->partitions <= after->partitions);
}

Defaults defaults_in(Store& store) {
    return store.get_as<Defaults>(key_of(Table::Defaults)).value_or(Defaults());
}

Reply announce_change(Store& store) {
    store.head.version = std::max(store.head.version + 1, store.run().context.commit_time.value);
    kv::ring(store.run(), kListNotification);
    return Reply::ok();
}

Reply set_defaults(Logs& logs, const SetDefaults& call) {
    if (defaults_in(logs.store).version != call.version_before)
        return Reply::error(kChangedMeanwhile);
    logs.store.put_as(key_of(Table::Defaults), call.defaults);
    return announce_change(logs.store);
}

Reply change_list(Logs& logs, Change change) {
    Store& store = logs.store;
    if (change.before) {
        change.before->striping = change.striping_before;
        change.before->inherited = change.inherited_before;
    }
    if (change.after) {
        change.after->striping = change.striping_after;
        change.after->inherited = change.inherited_after;
    }
    if (check_name(change.unlisted))
        return store.get(key_of(Table::Name, change.unlisted)) ? Reply::error(kChangedMeanwhile)
                                                               : Reply::ok();
    if (!is_possible(change)) return bad_call();
    const std::string& name = (change.after ? change.after : change.before)->name;
    const std::string key = key_of(Table::Name, name);
    const auto listed = store.get_as<Listed>(key);
    if (listed ? listed->topic != change.before : change.before.has_value())
        return Reply::error(kChangedMeanwhile);
    if (change.after && change.defaults_version != defaults_in(store).version)
        return Reply::error(kChangedMeanwhile);
    if (!change.before && store.head.topics++ >= kTopicsMax) return Reply::error(kTooManyTopics);
    if (change.after) {
        store.put(key, members::encode(Listed{*change.after}));
    } else {
        store.remove(key);
        store.remove(key_of(Table::Cursor, name));
        --store.head.topics;
    }
    return announce_change(store);
}

// The topic list and the partition groups share this code. Only the list has a version in its head.
Topic topic_in(const Bytes& stored, const StoreHead& head) {
    if (head.version != 0) return members::decode<Listed>(stored).value().topic;
    const Definition known = members::decode<Definition>(stored).value();
    return {known.name, known.id};
}

Listing read_list(Logs& logs, const List& list) {
    const auto page = logs.store.page_from(key_of(Table::Name), key_of(Table::Name, list.from),
                                           std::min<uint64_t>(list.count, kListedMax));
    Listing listing{.version = logs.store.head.version,
                    .has_more = page.has_more,
                    .defaults = defaults_in(logs.store)};
    for (const kv::Pair& pair : page.items) {
        listing.topics.push_back(topic_in(pair.value, logs.store.head));
        listing.stripings.push_back(listing.topics.back().striping);
        listing.inherited.push_back(listing.topics.back().inherited);
    }
    return listing;
}

template <typename Visit>
void for_each_log(Store& store, const Definition& topic, Visit visit) {
    for (int32_t index = 0; index < topic.partitions; ++index)
        if (topic.holds(index)) {
            Log log(store, topic, index);
            visit(log, index);
        }
}

// A producer that outlives the topic continues its sequence numbers in a new topic of that name. So
// the group remembers the highest producer ID of the deleted topic for a while.
void delete_topic(Store& store, const Definition& topic) {
    int64_t highest = topic.earlier_producer;
    bool has_batches = false;
    for_each_log(store, topic, [&](Log& log, int32_t index) {
        highest = std::max(highest, log.head.highest_producer.value_or(-1));
        has_batches |= log.head.end > 0;
        if (log.head.armed_ms) kv::end_lease(store.run(), timer_of({topic.name, index}).view());
    });
    for (const Table table : {Table::Small, Table::Batch})
        if (const std::string all = with_number(key_of(table), topic.id);
            has_batches || table == Table::Small)
            store.remove_range(all, all + '\xFF');
    store.remove(key_of(Table::Name, topic.name));
    kv::ring(store.run(), notification_key_of(topic.name));
    if (highest < 0) return;
    store.put(key_of(Table::Deleted, topic.name), members::encode(Number{highest}));
    kv::begin_lease(store.run(), timer_of({topic.name, -1}).view(), store.head.producer_kept_ms);
}

// The list of topics validates changes, so a group accepts any definition. But lost partitions must
// not restart at offset 0, because their consumers would skip the new records.
Reply define(Logs& logs, Definition wanted) {
    if (!check_name(wanted.name) || wanted.partitions > kTopicPartitionsMax) return bad_call();
    Store& store = logs.store;
    auto old = store.get_as<Definition>(key_of(Table::Name, wanted.name));
    if (wanted.must_exist && (!old || old->id != wanted.id)) {
        int32_t first = 0;
        while (first < wanted.partitions && !wanted.holds(first))
            ++first;
        return kv::error_of(
            lost_partition({wanted.name, first}, group_of(wanted.name, wanted.striping, first)));
    }
    if (old && (old->id != wanted.id || wanted.partitions <= 0))
        delete_topic(store, *std::exchange(old, std::nullopt));
    if (wanted.partitions <= 0) return Reply::ok();
    wanted.earlier_producer =
        old ? old->earlier_producer
            : store.get_as<Number>(key_of(Table::Deleted, wanted.name)).value_or(Number{-1}).number;
    store.put(key_of(Table::Name, wanted.name), members::encode(wanted));
    // A reader that waits has to learn of new partitions, which may lie in other groups.
    if (old && old->partitions < wanted.partitions)
        kv::ring(store.run(), notification_key_of(wanted.name));
    if (old || store.head.jumped > 0)
        for_each_log(store, wanted, [&](Log& log, int32_t index) {
            if (!old || index >= old->partitions) log.head.jumped = store.head.jumped;
            if (log.head.bytes > 0) log.wake_at(store.now_ms());
            log.finish();
        });
    return Reply::ok();
}

Reply on_timer(Logs& logs, const Partition& partition) {
    kv::Run& run = logs.store.run();
    kv::end_lease(run, run.c.values[0].view());
    if (partition.index < 0) logs.store.remove(key_of(Table::Deleted, partition.topic));
    if (Log* log = logs.find(partition)) run_background_tasks(*log);
    return Reply::ok();
}

const Partition& partition_in(const Partition& partition) { return partition; }
const Partition& partition_in(const auto& item) { return item.partition; }

// Calls `serve(log, item)` for each item, and collects the positions that it returns.
Positions serve_each(Logs& logs, const auto& items, auto serve) {
    Positions answer;
    for (const auto& item : items) {
        Log* log = logs.find(partition_in(item));
        answer.partitions.push_back(log ? serve(*log, item) : Position{Refusal::UnknownPartition});
    }
    return answer;
}

bool is_of_producer(const Bytes& batch) {
    const auto head = records::read_head(batch.view());
    return head && head->bytes == batch.size() && !head->is_control && head->count > 0 &&
           head->last_offset_delta == head->count - 1;
}

Reply append_batches(Logs& logs, const Appended& request) {
    const auto batches = std::span(logs.store.run().c.values).subspan(1);
    if (batches.size() != request.items.size() || !std::ranges::all_of(batches, is_of_producer))
        return bad_call();
    if (request.producer_kept_ms > 0)
        logs.store.head.producer_kept_ms = std::min(request.producer_kept_ms, kv::kLeaseMsMost);
    Positions answer = append_all(logs, request, batches);
    for (const Position& position : answer.partitions) {
        if (position.refusal == Refusal::BadTime) answer.times.push_back(position.times);
        if (request.is_all_or_nothing && position.refusal != Refusal::None)
            return kv::error_of(
                (position.refusal == Refusal::UnknownPartition ? "NOTFOUND " : "ERR ") +
                    std::string(describe(position.refusal)),
                position.refusal == Refusal::TooLarge ? errors::ValueTooLarge : errors::Plain);
    }
    return kv::reply_for(answer);
}

Reply fetch_batches(Logs& logs, const Fetch& request) {
    const Fetched answer = fetch(logs, request);
    size_t bytes = 16;
    for (const Fetched::Item& item : answer.partitions)
        bytes += 80 + 20 * item.aborted.size() + item.batches.size();
    return Reply::bulk(members::encode(answer, bytes));
}

Reply open_in(Logs& logs, const Open& open) {
    if (open.producer.id < 0 || open.number == 0) return bad_call();
    return kv::reply_for(serve_each(logs, open.partitions, [&open](Log& log, const Partition&) {
        return log.position(open_transaction(log, open));
    }));
}

Reply end_in(Logs& logs, const End& end) {
    if (end.producer.id < 0 || end.number == 0) return bad_call();
    return kv::reply_for(serve_each(logs, end.partitions, [&end](Log& log, const Partition&) {
        end_transaction(log, end);
        return log.position();
    }));
}

Reply trim_logs(Logs& logs, const Trim& request) {
    return kv::reply_for(serve_each(logs, request.items, [](Log& log, const At& item) {
        return log.position(trim(log, item.at));
    }));
}

}  // namespace
}  // namespace asterias::topic

namespace asterias::kv {

#define ROWS_OF "facet/topic/commands.def"
#define HANDLER(name, handler) \
    Reply name(Run& run) { return evaluate_call(run, topic::handler); }
#include "facet/all/commands.def"

}  // namespace asterias::kv
