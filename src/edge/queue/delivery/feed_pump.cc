#include "edge/queue/delivery/feed_pump.h"

#include "base/mutant.h"
#include "core/store/reply/map.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_delivery {
namespace {

constexpr Duration kCursorWait = seconds(10);
constexpr Duration kGapRemembered = seconds(3600);
constexpr Duration kLongestWindow = seconds(int64_t{3650} * 86400);

}  // namespace

Words FeedPump::feed_words() const { return {"ASTERIAS.FEED", rule_.feed->by, rule_.feed->text}; }

Words FeedPump::take_words() const { return {"QUEUE.TAKE", cursors_, "LEASE", rule_.lease}; }

Words FeedPump::put_words(const std::string& event) const {
    return {"QUEUE.PUT", rule_.queue, event, "CONTENTTYPE", "application/json"};
}

void FeedPump::start() {
    if (!may_go_on()) return;
    ask({{"QUEUE.INFO", cursors_}}, [this](const kv::Reply& info) {
        if (is_stopped()) return;
        if (errors::is(info, errors::NotFound)) return make_first_cursor();
        if (is_error(info)) return pause(info);
        const auto count = [&info](const char* state) { return member_of(info, state).integer; };
        if (count("ready") + count("delayed") + count("unacked") != 1)
            return pause(
                "is stalled, because its cursor is not the only message in the queue " + cursors_,
                "Run asterias queue delete " + cursors_ +
                    ". The feed then starts again, without the changes in between.");
        Words take = take_words();
        take.insert(take.end(), {"WAIT", kCursorWait});
        await(std::move(take), [this](const kv::Reply& messages) {
            if (!is_error(messages) && messages.items.empty()) recover();
            take_cursor(messages);
        });
    });
}

// All nodes try to queue the first cursor at once. The deduplication ID admits only one.
void FeedPump::make_first_cursor() {
    ask({feed_words()}, [this](const kv::Reply& page) {
        if (is_error(page)) return pause(page);
        ask({{"QUEUE.CREATE", cursors_, "BACKOFF", "0", "DEDUPWINDOW", kLongestWindow},
             {"QUEUE.PUT", cursors_, member_of(page, "cursor").text, "DEDUP", "first"}},
            [this](const kv::Reply& reply) { is_error(reply) ? pause(reply) : start(); });
    });
}

void FeedPump::take_cursor(const kv::Reply& messages) {
    if (is_error(messages)) return pause(messages);
    if (messages.items.empty()) return start();
    receipt_ = member_of(messages.items[0], "receipt").text;
    cursor_ = member_of(messages.items[0], "body").text;
    read();
}

void FeedPump::read() {
    if (is_stopped()) return let_go({});
    Words words = feed_words();
    words.insert(words.end(), {"CURSOR", cursor_, "COUNT", std::to_string(page_events_), "BLOCK",
                               rule_.lease / 3});
    await(std::move(words), [this](const kv::Reply& page) { take_page(page); });
}

void FeedPump::take_page(const kv::Reply& page) {
    if (const auto reason = edge::reason_of_gap(page)) return report_gap(*reason);
    if (is_error(page) || is_stopped()) return let_go(page);
    has_history_ = member_of(page, "history").integer != 0;
    std::vector<Words> puts;
    for (const kv::Reply& event : member_of(page, "events").items)
        puts.push_back(put_words(edge::json_of_event(event)));
    // The change feed's cursor advances even without events. Store it before it expires.
    if (const Bytes& next = member_of(page, "cursor").text; next != cursor_ || !puts.empty()) {
        const size_t count = puts.size();
        return store(std::move(puts), next, [this, count] { parts_.figures.events.add(count); });
    }
    ask({{"QUEUE.EXTEND", cursors_, receipt_, rule_.lease}}, [this](const kv::Reply& reply) {
        if (is_error(reply)) return let_go(reply);
        recover();
        read();
    });
}

void FeedPump::report_gap(const std::string& reason) {
    ask({feed_words()}, [this, reason](const kv::Reply& fresh) {
        if (is_error(fresh)) return let_go(fresh);
        store({put_words(edge::json_of_gap(reason))}, member_of(fresh, "cursor").text,
              [this, reason] {
                  gap_at_ = parts_.gateway.now();
                  gap_reason_ = reason;
                  parts_.figures.gaps.add();
                  parts_.gateway.log.warn("the delivery " + parts_.name +
                                          " has missed changes: " + reason);
              });
    });
}

void FeedPump::store(std::vector<Words> puts, const Bytes& cursor,
                     std::function<void()> on_stored) {
    if (MUTANT(delivery_cursor_stored_apart) && !puts.empty()) ask(std::exchange(puts, {}));
    puts.insert(puts.begin(), Words{"QUEUE.ACK", cursors_, receipt_});
    puts.push_back({"QUEUE.PUT", cursors_, cursor});
    puts.push_back(take_words());
    ask(std::move(puts), [this, stored = std::move(on_stored)](const kv::Reply& replies) {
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
    ask({{"QUEUE.NACK", cursors_, std::exchange(receipt_, {}), "UNTRIED"}});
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
