#include "edge/queue/delivery/feed_pump.h"

#include "base/mutant.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_delivery {
namespace {

constexpr Duration kCursorWait = seconds(10);
constexpr Duration kGapRemembered = seconds(3600);
constexpr Duration kLongestWindow = seconds(int64_t{3650} * 86400);

}  // namespace

api::AsteriasFeed FeedPump::feed_command() const { return {rule_.feed->by, rule_.feed->text}; }

api::QueueTake FeedPump::take_command() const { return {.queue = cursors_, .lease = rule_.lease}; }

api::QueuePut FeedPump::put_command(const std::string& event) const {
    return {.queue = rule_.queue, .body = event, .content_type = "application/json"};
}

void FeedPump::start() {
    if (!may_go_on()) return;
    ask(api::QueueInfo{cursors_}, [this](const kv::Reply& info) {
        if (is_stopped()) return;
        if (errors::is(info, errors::NotFound)) return make_first_cursor();
        if (is_error(info)) return pause(info);
        const auto row = kv::from_reply<api::QueueRow>(info);
        if (row.ready + row.delayed + row.unacked != 1)
            return pause(
                "is stalled, because its cursor is not the only message in the queue " + cursors_,
                "Run asterias queue delete " + cursors_ +
                    ". The feed then starts again, without the changes in between.");
        api::QueueTake take = take_command();
        take.wait = kCursorWait;
        await(take, [this](const kv::Reply& messages) {
            if (!is_error(messages) && messages.items.empty()) recover();
            take_cursor(messages);
        });
    });
}

// All nodes try to queue the first cursor at once. The deduplication ID admits only one.
void FeedPump::make_first_cursor() {
    ask(feed_command(), [this](const kv::Reply& page) {
        if (is_error(page)) return pause(page);
        const Bytes cursor = kv::from_reply<api::FeedPage>(page).cursor;
        std::vector<resp::Request> commands;
        commands.push_back(
            api::QueueCreate{.queue = cursors_, .backoff = 0, .dedup_window = kLongestWindow});
        commands.push_back(api::QueuePut{.queue = cursors_, .body = cursor, .dedup = "first"});
        ask_all(std::move(commands),
                [this](const kv::Reply& reply) { is_error(reply) ? pause(reply) : start(); });
    });
}

void FeedPump::take_cursor(const kv::Reply& messages) {
    if (is_error(messages)) return pause(messages);
    if (messages.items.empty()) return start();
    const auto message = kv::from_reply<api::QueueMessage>(messages.items[0]);
    receipt_ = message.receipt.value_or(Bytes());
    cursor_ = message.body;
    read();
}

void FeedPump::read() {
    if (is_stopped()) return let_go({});
    api::AsteriasFeed command = feed_command();
    command.cursor = cursor_;
    command.count = page_events_;
    command.block = rule_.lease / 3;
    await(command, [this](const kv::Reply& page) { take_page(page); });
}

void FeedPump::take_page(const kv::Reply& reply) {
    if (const auto reason = edge::reason_of_gap(reply)) return report_gap(*reason);
    if (is_error(reply) || is_stopped()) return let_go(reply);
    const auto page = kv::from_reply<api::FeedPage>(reply);
    has_history_ = page.history;
    std::vector<resp::Request> puts;
    puts.reserve(page.events.items.size());
    for (const kv::Reply& event : page.events.items)
        puts.push_back(put_command(edge::json_of_event(event)));
    // The change feed's cursor advances even without events. Store it before it expires.
    if (page.cursor != cursor_ || !puts.empty()) {
        const size_t count = puts.size();
        return store(std::move(puts), page.cursor,
                     [this, count] { parts_.figures.events.add(count); });
    }
    ask(api::QueueExtend{cursors_, receipt_, rule_.lease}, [this](const kv::Reply& extended) {
        if (is_error(extended)) return let_go(extended);
        recover();
        read();
    });
}

void FeedPump::report_gap(const std::string& reason) {
    ask(feed_command(), [this, reason](const kv::Reply& fresh) {
        if (is_error(fresh)) return let_go(fresh);
        std::vector<resp::Request> puts;
        puts.push_back(put_command(edge::json_of_gap(reason)));
        store(std::move(puts), kv::from_reply<api::FeedPage>(fresh).cursor, [this, reason] {
            gap_at_ = parts_.gateway.now();
            gap_reason_ = reason;
            parts_.figures.gaps.add();
            parts_.gateway.log.warn("the delivery " + parts_.name +
                                    " has missed changes: " + reason);
        });
    });
}

void FeedPump::store(std::vector<resp::Request> puts, const Bytes& cursor,
                     std::function<void()> on_stored) {
    if (MUTANT(delivery_cursor_stored_apart) && !puts.empty()) ask_all(std::exchange(puts, {}));
    puts.insert(puts.begin(), api::QueueAck{cursors_, receipt_});
    puts.push_back(api::QueuePut{cursors_, cursor});
    puts.push_back(take_command());
    ask_all(std::move(puts), [this, stored = std::move(on_stored)](const kv::Reply& replies) {
        // A queue that is nearly full may have room for a smaller page.
        page_events_ =
            errors::is(replies, errors::Full) ? 1 : std::min(2 * page_events_, kPageEventsMax);
        if (is_error(replies)) return let_go(replies);
        receipt_ = {};
        recover();
        stored();
        take_cursor(replies.items.back());
    });
}

// Puts the cursor back into its queue. If the transaction did commit, this NACK just fails.
void FeedPump::let_go(const kv::Reply& error) {
    ask(api::QueueNack{
        .queue = cursors_, .receipt = std::exchange(receipt_, {}), .is_untried = true});
    pause(error);
}

void FeedPump::add_findings(std::vector<admin::Finding>& all) const {
    Mover::add_findings(all);
    if (gap_at_ && parts_.gateway.now() - *gap_at_ < kGapRemembered)
        all.push_back(
            finding(admin::FindingCode::DeliveryGap,
                    "has missed changes within the last hour: " + gap_reason_,
                    "A `gap` event tells " + rule_.service +
                        " to read the keys again. To keep more changes, run asterias keyspace set "
                        "NAME --history TIME."));
    if (!has_history_ && !receipt_.empty())
        all.push_back(
            finding(admin::FindingCode::DeliveryNoHistory,
                    "will miss changes when a node fails, because their keyspace keeps no history",
                    "Run asterias keyspace set NAME --history on."));
}

}  // namespace asterias::edge_delivery
