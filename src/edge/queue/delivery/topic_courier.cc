// Calls a service with each record of a topic.
// 1. Only the node that holds the delivery's lock makes calls. It begins none after its lease may
//    have ended.
// 2. The position is the offset of a consumer group, and nothing else is stored. An offset passes a
//    record only after a status of 2xx, or after the topic has deleted that record.
// 3. A partition has one call at a time, and the next one begins after the commit of the last.
// 4. Every commit names the offset that it replaces, so it undoes neither a reset by an operator
//    nor the progress of another node.
// 5. A partition whose record fails does not delay the others.
#include <deque>
#include <map>

#include "base/backoff.h"
#include "base/hash.h"
#include "edge/queue/delivery/mover.h"
#include "edge/shared/request.h"
#include "facet/lock/api.h"
#include "facet/topic_commands/api.h"
#include "facet/topic_commands/cursor.h"
#include "proto/http/url.h"
#include "service/names/view.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_delivery {
namespace {

using topic_commands::kNoOffset;
using Offsets = topic_commands::Cursor;

constexpr Duration kLockWait = seconds(60), kSurveyPause = milliseconds(20);
constexpr Duration kRetryFirst = milliseconds(100), kRetryMost = seconds(30);
constexpr Duration kUntriedRetryMost = seconds(2), kMissRemembered = seconds(3600);
constexpr size_t kPageRecordsMost = 32, kStartsOfCommitMost = 1024, kEncodedBytesMost = 4096;

std::string_view header_of(const api::TopicRecord& record, std::string_view name) {
    for (size_t i = 0; i + 1 < record.headers.size(); i += 2)
        if (record.headers[i] && record.headers[i + 1] && edge::is(*record.headers[i], name))
            return record.headers[i + 1]->view();
    return {};
}

// Adds all of the record but its value. Web servers refuse long headers, so those are only named.
void describe_record(const api::TopicRecord& record, api::DeliveryCall& call) {
    call.header.emplace_back("Topic-Partition", record.partition);
    call.header.emplace_back("Topic-Offset", record.offset);
    call.header.emplace_back("Topic-Time", record.time_ms);
    if (!record.value) call.header.emplace_back("Topic-Tombstone", "true");
    if (const std::string_view type = header_of(record, "content-type"); fits_header(type))
        call.header.emplace_back("Content-Type", type);
    const auto add = [&call](const char* name, const std::string& text) {
        if (text.size() <= kEncodedBytesMost)
            call.header.emplace_back(name, text);
        else
            call.header.emplace_back("Topic-Omitted", name);
    };
    if (record.key) add("Topic-Key", http::percent_encoded(record.key->view()));
    std::string all;
    for (size_t i = 0; i < record.headers.size(); ++i) {
        if (i > 0) all += i % 2 == 0 ? '&' : '=';
        if (record.headers[i]) all += http::percent_encoded(record.headers[i]->view());
    }
    if (!all.empty()) add("Topic-Headers", all);
}

int64_t offset_in(std::string_view cursor) {
    const auto offsets = topic_commands::read_cursor(cursor, kNoOffset);
    return offsets && !offsets->empty() ? offsets->begin()->second : kNoOffset;
}

class TopicCourier final : public Mover {
public:
    using Mover::Mover;

    void start() override;
    void stop() override;
    void add_findings(std::vector<admin::Finding>& all) const override;

private:
    // The delivery of one partition.
    struct Lane {
        Lane(int32_t number, port::Shard& shard) : partition(number), retry(shard) {}

        const int32_t partition;
        bool is_busy = false;   // it waits for its turn, has a command in flight, or pauses
        bool has_news = false;  // records may have arrived since its last read began
        int64_t committed = kNoOffset, page_end = 0;
        std::deque<api::TopicRecord> page;
        edge::Span span;
        // These describe the failures since the offset last moved.
        uint64_t failures = 0, attempts = 0;
        int64_t failed_offset = kNoOffset;  // of the record that the service has not taken
        std::string last_failure;
        Backoff backoff{kRetryFirst, kRetryMost};
        edge::Timer retry;

        void move_to(int64_t offset) {
            if (std::exchange(committed, offset) == offset) return;
            failures = attempts = 0;
            failed_offset = kNoOffset;
            backoff.reset();
        }
    };

    void grant_lease();
    void renew_later();
    void take_lock();
    void let_go_if_idle();
    bool may_call() const {
        return !is_stopped() && has_lock_ && parts_.gateway.now() < lease_end_;
    }

    void survey();
    void compare(const std::vector<api::TopicLog>& logs, const Offsets& offsets);
    void move_to_starts(const Offsets& starts, const Offsets& before);

    void enqueue(Lane& lane);
    void dispatch();
    void read(Lane& lane);
    void deliver(Lane& lane);
    void settle(Lane& lane, const kv::Reply& response);
    void commit(Lane& lane, int64_t offset);
    void end_turn(Lane& lane);
    void retry(Lane& lane, const kv::Reply& failure, Duration delay);

    const std::string group_ = route::group_of_delivery(parts_.name);
    Bytes lease_;  // empty while there is none
    Instant lease_end_{};
    bool has_lock_ = false;
    std::map<int32_t, Lane> lanes_;  // none is ever removed, so callbacks may refer to them
    std::deque<Lane*> due_;
    size_t running_ = 0;  // lanes with a command in flight
    std::optional<Instant> missed_at_;
    std::optional<names::View::Watcher> watcher_;
    edge::Timer renewal_{parts_.gateway.shard}, next_survey_{parts_.gateway.shard};
    edge::Timer look_{parts_.gateway.shard};
};

// Each of the three steps ends with one call of start() or pause().
void TopicCourier::start() {
    if (!may_go_on()) return let_go_if_idle();
    if (lease_.empty()) return grant_lease();
    has_lock_ ? survey() : take_lock();
}

void TopicCourier::stop() {
    Mover::stop();
    let_go_if_idle();
}

void TopicCourier::grant_lease() {
    ask(api::LeaseGrant{rule_.lease, "node " + std::to_string(parts_.gateway.about.node)},
        [this, sent = parts_.gateway.now()](const kv::Reply& lease) {
            if (is_error(lease)) return pause(lease);
            lease_ = lease.text.compact();
            lease_end_ = sent + rule_.lease;
            renew_later();
            start();
        });
}

void TopicCourier::renew_later() {
    renewal_.start(rule_.lease / 4, [this] {
        renew_later();
        ask(api::LeaseRenew{lease_},
            [this, lease = lease_, sent = parts_.gateway.now()](const kv::Reply& reply) {
                if (lease != lease_) return;
                if (!is_error(reply)) {
                    lease_end_ = std::max(lease_end_, sent + rule_.lease);
                    dispatch();
                } else if (errors::is(reply, errors::NoLease)) {
                    lease_ = {};
                    has_lock_ = false;
                    renewal_.cancel();
                }
            });
    });
}

// After a failure the wait is short, because a lock that another node holds counts as recovery.
void TopicCourier::take_lock() {
    await(api::LockAcquire{.lock = group_,
                           .lease = lease_,
                           .wait = is_troubled() ? Duration(seconds(1)) : kLockWait},
          [this, lease = lease_](const kv::Reply& token) {
              if (is_error(token)) return pause(token);
              recover();
              has_lock_ = lease == lease_ && token.kind == kv::Reply::Kind::Bulk;
              start();
          });
}

// The lock stays until the last call has ended, so the courier of a changed rule keeps the order.
void TopicCourier::let_go_if_idle() {
    if (!is_stopped() || running_ > 0 || lease_.empty()) return;
    renewal_.cancel();
    ask(api::LeaseRevoke{std::exchange(lease_, {})});
}

void TopicCourier::survey() {
    ask(api::TopicGroups{rule_.topic, group_}, [this](const kv::Reply& groups) {
        if (is_error(groups)) return pause(groups);
        Offsets offsets;
        for (const kv::Reply& group : groups.items)
            for (const api::TopicOffset& one : kv::from_reply<api::TopicGroupRow>(group).offsets)
                offsets[one.partition] = one.offset;
        ask(api::TopicInfo{rule_.topic}, [this, offsets](const kv::Reply& info) {
            if (is_error(info)) return pause(info);
            if (is_stopped()) return;
            compare(kv::from_reply<api::TopicDetails>(info).logs, offsets);
        });
    });
}

// The offsets may be out of date. That is harmless, because a lane reads its own offset again.
void TopicCourier::compare(const std::vector<api::TopicLog>& logs, const Offsets& offsets) {
    Offsets ends, starts, before;
    for (const api::TopicLog& log : logs) {
        const int32_t partition = log.partition;
        const int64_t offset = offsets.contains(partition) ? offsets.at(partition) : kNoOffset;
        ends[partition] = log.stable;
        if (offset < log.first && starts.size() < kStartsOfCommitMost) {
            starts[partition] = log.first;
            before[partition] = offset;
        }
        if (offset < log.first || (offset == log.stable && !lanes_.contains(partition))) continue;
        Lane& lane = lanes_.try_emplace(partition, partition, parts_.gateway.shard).first->second;
        lane.has_news |= offset != log.stable;
        if (lane.retry.running() && offset > lane.committed && lane.attempts > 0) {
            lane.retry.cancel();  // an operator has skipped the record
            enqueue(lane);
        }
        if (!lane.is_busy && lane.has_news) enqueue(lane);
    }
    dispatch();
    if (!starts.empty()) return move_to_starts(starts, before);
    recover();
    // This read only waits for a new record. Its time limit lets the next survey notice a reset.
    await(api::TopicRead{.topic = rule_.topic,
                         .from = topic_commands::text_of(ends),
                         .count = 1,
                         .wait = rule_.lease / 3},
          [this](const kv::Reply&) { next_survey_.start(kSurveyPause, [this] { start(); }); });
}

// Gives an offset to each new partition, so that its lag shows, and skips deleted records.
void TopicCourier::move_to_starts(const Offsets& starts, const Offsets& before) {
    const bool has_missed =
        std::ranges::any_of(before, [](const auto& one) { return one.second != kNoOffset; });
    ask(api::TopicCommit{rule_.topic, group_, topic_commands::text_of(starts),
                         topic_commands::text_of(before)},
        [this, has_missed](const kv::Reply& reply) {
            if (is_error(reply)) return pause(reply);
            if (has_missed) {
                missed_at_ = parts_.gateway.now();
                parts_.figures.gaps.add();
                parts_.gateway.log.warn("the delivery " + parts_.name +
                                        " has missed records that its topic has deleted");
            }
            start();
        });
}

void TopicCourier::enqueue(Lane& lane) {
    lane.is_busy = true;
    due_.push_back(&lane);
}

// Watches all service names while there is no instance, because this name may link to another one.
void TopicCourier::dispatch() {
    watcher_.reset();
    while (may_call() && !due_.empty() && running_ < rule_.concurrency) {
        if (!has_service()) {
            watcher_.emplace(*parts_.gateway.about.names, "",
                             [this] { look_.start(Duration(), [this] { dispatch(); }); });
            return;
        }
        Lane& lane = *due_.front();
        due_.pop_front();
        read(lane);
    }
}

void TopicCourier::read(Lane& lane) {
    ++running_;
    lane.has_news = false;
    ask(api::TopicRead{.topic = rule_.topic,
                       .partition = lane.partition,
                       .count = lane.failures > 0 ? 1 : kPageRecordsMost,
                       .group = group_},
        [this, &lane](const kv::Reply& reply) {
            if (is_error(reply))
                return retry(lane, reply, lane.backoff.next_within(kUntriedRetryMost));
            auto page = kv::from_reply<api::TopicPage<>>(reply);
            lane.move_to(offset_in(page.committed.value_or("")));
            lane.page_end = offset_in(page.cursor);
            lane.page.assign(page.records.begin(), page.records.end());
            lane.has_news |= lane.page_end != lane.committed;
            if (!lane.has_news) lane.failures = 0;
            deliver(lane);
        });
}

void TopicCourier::deliver(Lane& lane) {
    if (!may_call() || lane.committed == lane.page_end) return end_turn(lane);
    // The page may end with aborted records, or with the markers of transactions.
    if (lane.page.empty()) return commit(lane, lane.page_end);
    const api::TopicRecord& record = lane.page.front();
    const Bytes body = record.value.value_or(Bytes());
    const std::string place = std::to_string(lane.partition) + "-" + std::to_string(record.offset);
    api::DeliveryCall call = call_with(body);
    // A restore or a new topic of this name can reuse an offset, so the key has more than that.
    call.header.emplace_back("Idempotency-Key", parts_.name + "-" + place + "-" +
                                                    std::to_string(record.time_ms) + "-" +
                                                    std::to_string(stable_hash(body.view())));
    call.header.emplace_back("Delivery-Attempt", lane.attempts + 1);
    call.header.emplace_back("Topic-Name", rule_.topic);
    describe_record(record, call);
    lane.span = begin_span(call, header_of(record, trace::kParentHeader),
                           header_of(record, trace::kStateHeader), lane.attempts + 1);
    if (lane.span) {
        lane.span.describe_message("process", rule_.topic);
        lane.span.set("messaging.message.id", place);
    }
    ask(call, [this, &lane](const kv::Reply& response) { settle(lane, response); });
}

void TopicCourier::settle(Lane& lane, const kv::Reply& response) {
    const int64_t offset = lane.page.front().offset, status = status_of(response);
    lane.page.pop_front();
    edge::Span span = std::exchange(lane.span, {});
    if (status / 100 == 2) {
        parts_.figures.acknowledged.add();
        return commit(lane, offset + 1);
    }
    status ? span.fail(std::to_string(status)) : span.fail_with(response.text.view());
    if (errors::is(response, errors::TryAgain, errors::Limit)) {
        parts_.figures.untried.add();
        return retry(lane, response, lane.backoff.next_within(kUntriedRetryMost));
    }
    parts_.figures.failed.add();
    ++lane.attempts;
    lane.failed_offset = offset;
    retry(lane, response, retry_after_of(response).value_or(lane.backoff.next()));
}

void TopicCourier::commit(Lane& lane, int64_t offset) {
    ask(api::TopicCommit{rule_.topic, group_, topic_commands::text_of({{lane.partition, offset}}),
                         topic_commands::text_of({{lane.partition, lane.committed}})},
        [this, &lane, offset](const kv::Reply& reply) {
            if (is_error(reply)) return retry(lane, reply, lane.backoff.next());
            lane.move_to(offset);
            deliver(lane);
        });
}

void TopicCourier::end_turn(Lane& lane) {
    --running_;
    lane.page.clear();
    lane.is_busy = lane.retry.running();
    if (!lane.is_busy && lane.has_news) enqueue(lane);
    let_go_if_idle();
    dispatch();
}

void TopicCourier::retry(Lane& lane, const kv::Reply& failure, Duration delay) {
    ++lane.failures;
    lane.last_failure = failure_in(failure);
    lane.retry.start(delay, [this, &lane] {
        enqueue(lane);
        dispatch();
    });
    end_turn(lane);
}

void TopicCourier::add_findings(std::vector<admin::Finding>& all) const {
    Mover::add_findings(all);
    if (missed_at_ && parts_.gateway.now() - *missed_at_ < kMissRemembered)
        all.push_back(finding(admin::FindingCode::DeliveryGap,
                              "has missed records within the last hour, because the topic " +
                                  rule_.topic + " deleted them first",
                              "To keep records longer, run asterias topic alter " + rule_.topic +
                                  " --retention TIME."));
    if (!has_service()) return all.push_back(no_instance());
    const auto stuck = std::ranges::find_if(
        lanes_, [](const auto& one) { return one.second.failures >= kFailuresReported; });
    if (!has_lock_ || stuck == lanes_.end()) return;
    const auto& [partition, lane] = *stuck;
    const std::string what = "has failed " + std::to_string(lane.failures) +
                             " times in a row in partition " + std::to_string(partition) + " of " +
                             rule_.topic + ", most recently with " + lane.last_failure;
    if (lane.attempts == 0)
        return all.push_back(finding(admin::FindingCode::DeliveryStalled, what,
                                     "The delivery resumes by itself when this cause is removed."));
    all.push_back(finding(admin::FindingCode::DeliveryFailing, what,
                          "Read the log of " + rule_.service +
                              ". To skip the record, run asterias topic reset " + rule_.topic +
                              " " + group_ + " --to " + std::to_string(partition) + ":" +
                              std::to_string(lane.failed_offset + 1) + "."));
}

}  // namespace

std::unique_ptr<Mover> make_topic_courier(Mover::MoverParts parts) {
    return std::make_unique<TopicCourier>(std::move(parts));
}

}  // namespace asterias::edge_delivery
