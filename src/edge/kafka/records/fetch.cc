// Kafka's Fetch request. It reads the Raft groups that hold the partitions in parallel, and rereads
// one that reports new records.
#include "edge/kafka/records/fetch.h"

#include "edge/kafka/cluster/listing.h"
#include "edge/kafka/cluster/racks.h"
#include "edge/kafka/handlers.h"
#include "edge/kafka/limits.def"
#include "edge/kafka/records/formats.h"
#include "edge/kafka/records/slots.h"
#include "facet/topic/settings.h"

namespace asterias::edge_kafka {
namespace {

constexpr int32_t kEpochOfOpening = 0, kEpochWithoutSession = -1;
constexpr int16_t kFetchWithIdsFrom = 13;

}  // namespace

Code FetchSession::begin_fetch(Exchange& exchange, kafka::fetch::Request& request) {
    std::shared_ptr<FetchSession>& session = exchange.line->fetch_session;
    const bool has_ids = exchange.version >= kFetchWithIdsFrom;
    const bool is_own = session && session->id_ == request.session;
    const bool opens = request.session_epoch == kEpochOfOpening;
    if (request.session_epoch == kEpochWithoutSession) {
        if (is_own) session.reset();
        request.session = 0;
        return Code::None;
    }
    if (opens) {
        int32_t& last = exchange.parts.last_session;
        last = last % INT32_MAX + 1;
        session = std::make_shared<FetchSession>(exchange.parts, last);
        session->has_ids_ = has_ids;
    } else if (!is_own) {
        return Code::FetchSessionIdNotFound;
    } else if (session->next_epoch_ != request.session_epoch) {
        return Code::InvalidFetchSessionEpoch;
    } else if (session->has_ids_ != has_ids) {
        return Code::FetchSessionTopicIdError;
    }
    session->take(request);
    const auto is_long = [](const auto& one) { return one.name.size() > topic::kNameBytesMax; };
    if (exchange.parts.session_partitions > kSessionPartitionsMax ||
        std::ranges::any_of(request.topics, is_long)) {
        session.reset();
        request.session = 0;
        return opens ? Code::None : Code::FetchSessionIdNotFound;
    }
    request.session = session->id_;
    if (!opens) request.topics = session->all_topics();
    return Code::None;
}

void FetchSession::take(const kafka::fetch::Request& request) {
    next_epoch_ = next_epoch_ % INT32_MAX + 1;
    const size_t before = size_;
    for (const kafka::fetch::AskedTopic& topic : request.topics) {
        if (topic.partitions.empty()) continue;
        auto& partitions = topics_[key_of(topic)];
        for (const kafka::fetch::AskedPartition& asked : topic.partitions) {
            const auto [known, is_new] = partitions.try_emplace(asked.index);
            known->second.asked = asked;
            size_ += is_new;
        }
    }
    for (const kafka::fetch::ForgottenTopic& topic : request.forgotten) {
        const auto known = topics_.find(key_of(topic));
        if (known == topics_.end()) continue;
        for (const int32_t index : topic.partitions)
            size_ -= known->second.erase(index);
        if (known->second.empty()) topics_.erase(known);
    }
    parts_.session_partitions += size_ - before;
}

std::vector<kafka::fetch::AskedTopic> FetchSession::all_topics() const {
    std::vector<std::pair<const Key*, const Partition*>> order;
    order.reserve(size_);
    for (const auto& [key, partitions] : topics_)
        for (const auto& [index, partition] : partitions)
            order.emplace_back(&key, &partition);
    std::ranges::sort(order, {}, [](const auto& one) {
        return std::tie(one.second->served_at, *one.first, one.second->asked.index);
    });
    std::vector<kafka::fetch::AskedTopic> all;
    for (const Key* last = nullptr; const auto& [key, partition] : order) {
        if (std::exchange(last, key) != key) all.push_back({key->second, key->first});
        all.back().partitions.push_back(partition->asked);
    }
    return all;
}

void FetchSession::end_fetch(kafka::fetch::Response& response) {
    const bool is_first = ++fetches_ == 1;
    for (kafka::fetch::Topic& topic : response.topics) {
        const auto partitions = topics_.find(key_of(topic));
        if (partitions == topics_.end()) continue;
        std::erase_if(topic.partitions, [&](const kafka::fetch::Partition& now) {
            const auto known = partitions->second.find(now.index);
            if (known == partitions->second.end()) return false;
            if (!now.records.empty()) known->second.served_at = fetches_;
            const std::tuple offsets{now.end_offset, now.stable_offset, now.start_offset};
            return std::exchange(known->second.told, offsets) == offsets && !is_first &&
                   now.code == Code::None && now.records.empty() && now.preferred_replica < 0;
        });
    }
    std::erase_if(response.topics, [](const auto& topic) { return topic.partitions.empty(); });
}

// The state of a consumer that has read all its partitions to the end. It stays subscribed between
// fetches, so the next fetch reads only the groups with new records, and idle groups stay quiet.
struct Resting {
    explicit Resting(Exchange& exchange)
        : wait(exchange.parts.kafka_notifications, exchange.line->id, exchange.line->is_gone),
          read_at(exchange.now()) {}

    Wait wait;
    const Instant read_at;
    std::map<std::tuple<std::string, int32_t, kv::Facet>, topic::Position, std::less<>> positions;
};

namespace {

// Cached positions expire after this time, because a change of the first offset is not notified.
constexpr Duration kRestTime = seconds(30);
// A fetch with a shorter wait skips the cache, because it could miss a notification in flight.
constexpr Duration kRestingWaitMin = milliseconds(100);
constexpr size_t kRestingSlotsMax = 4096;

// A fetch that has some records, but fewer than its minimum, rereads at most at this interval.
constexpr Duration kGatherTime = milliseconds(20);
constexpr Duration kBudgetLook = milliseconds(2);
// Each group returns at least one batch, so this bounds the memory of a fetch.
constexpr size_t kReadsOfRound = 16;

size_t size_of(int32_t number) { return static_cast<size_t>(std::max(number, 0)); }

struct FetchTerms {
    Instant deadline;
    size_t bytes_min = 0, bytes_max = 0;
    bool reads_committed = false;
    const Rack& rack;
};

kv::Command fetch_command(const Share& share, size_t bytes_max, bool reads_committed) {
    topic::Fetch fetch{.bytes_max = bytes_max, .reads_committed = reads_committed};
    fetch.items.reserve(share.slots.size());
    for (const Slot* slot : share.slots)
        fetch.items.push_back({slot->partition(), slot->at, slot->bytes});
    return command_of(share.group, fetch);
}

void take_fetched(const Share& share, const kv::Reply& reply) {
    auto answer = kv::answer_in<topic::Fetched>(reply);
    if (!answer || answer->partitions.size() != share.slots.size())
        return share.refuse(fault_of(reply));
    for (size_t i = 0; i < share.slots.size(); ++i) {
        topic::Fetched::Item& item = answer->partitions[i];
        share.slots[i]->take(item.position);
        share.slots[i]->aborted = std::move(item.aborted);
        share.slots[i]->batches.bytes = std::move(item.batches);
    }
}

// Reads from replicas in the consumer's rack. Returns the shares that the leaders have to answer,
// because only they can tell that an offset or a partition does not exist. References outlive the
// task.
port::Task<std::vector<const Share*>> read_in_rack(Exchange& exchange, const FetchTerms& terms,
                                                   std::span<const Share* const> shares,
                                                   size_t bytes_max) {
    std::vector<const Share*> near, rest;
    std::vector<kv::Command> commands;
    std::vector<execute::Demand> demands;
    for (const Share* share : shares) {
        execute::Demand demand = terms.rack.demand_for(share->group);
        (demand.wish ? near : rest).push_back(share);
        if (!demand.wish) continue;
        demands.push_back(std::move(demand));
        commands.push_back(fetch_command(*share, bytes_max, terms.reads_committed));
    }
    if (near.empty()) co_return rest;
    Store::Sent sent(exchange.parts.store, std::move(commands), exchange.stream(), exchange.timeout,
                     demands);
    const std::vector<kv::Reply> replies = co_await sent.replies();
    for (size_t i = 0; i < near.size(); ++i) {
        take_fetched(*near[i], replies[i]);
        const bool has_fault =
            std::ranges::any_of(near[i]->slots, [](const Slot* slot) { return !!slot->fault; });
        if (!has_fault || replies[i].kind == kv::Reply::Kind::Error) continue;
        for (Slot* slot : near[i]->slots)
            slot->fault = {};
        rest.push_back(near[i]);
    }
    co_return rest;
}

// Sends one read per Share (partitions of one group) in parallel. References outlive the task.
port::Task<> read_round(Exchange& exchange, const FetchTerms& terms,
                        std::span<const Share* const> all) {
    KafkaParts& parts = exchange.parts;
    while (parts.store.is_busy())
        co_await port::sleep(parts.gateway.shard, kBudgetLook);
    const size_t bytes_max =
        std::min(terms.bytes_max, parts.response_bytes > kBuffersBytesMax
                                      ? kSmallBytes
                                      : kResponseBytesMax / std::max<size_t>(all.size(), 1));
    const std::vector<const Share*> shares = co_await read_in_rack(exchange, terms, all, bytes_max);
    std::vector<kv::Command> commands;
    commands.reserve(shares.size());
    for (const Share* share : shares)
        commands.push_back(fetch_command(*share, bytes_max, terms.reads_committed));
    const std::vector<kv::Reply> replies = co_await exchange.run_all(std::move(commands));
    for (size_t i = 0; i < shares.size(); ++i)
        take_fetched(*shares[i], replies[i]);
}

// Reads only the offsets of the partitions. References outlive the task.
port::Task<> look_at(Exchange& exchange, std::span<const Share* const> shares) {
    std::vector<kv::Command> commands;
    for (const Share* share : shares) {
        topic::Look look;
        for (const Slot* slot : share->slots)
            look.items.push_back({slot->partition(), -1});
        commands.push_back(command_of(share->group, look));
    }
    const std::vector<kv::Reply> replies = co_await exchange.run_all(std::move(commands));
    for (size_t i = 0; i < shares.size(); ++i)
        shares[i]->take(replies[i]);
}

// Reads no more records once the response is full. References outlive the task.
port::Task<> read_shares(Exchange& exchange, const FetchTerms& terms,
                         std::vector<const Share*> shares) {
    std::span<const Share* const> rest = shares;
    for (size_t bytes = 0; !rest.empty() && bytes <= terms.bytes_max;) {
        const auto round = rest.first(std::min(rest.size(), kReadsOfRound));
        rest = rest.subspan(round.size());
        co_await read_round(exchange, terms, round);
        for (const Share* share : round)
            for (const Slot* slot : share->slots)
                bytes += slot->batches.bytes.size();
    }
    if (!rest.empty()) co_await look_at(exchange, rest);
}

bool is_at_end(const Slot& slot, const topic::Position& position, const FetchTerms& terms) {
    return !slot.fault && slot.at == (terms.reads_committed ? position.stable : position.end);
}

// Returns true if the fetch continues exactly where `resting` ended, and restores the positions.
bool resume(const Resting& resting, const FetchTerms& terms, Instant now, Slots& slots) {
    if (terms.bytes_min == 0 || terms.deadline - now < kRestingWaitMin ||
        now - resting.read_at > kRestTime || slots.all.size() != resting.positions.size())
        return false;
    std::set<const topic::Position*> named;
    for (Slot& slot : slots.all) {
        const auto known = resting.positions.find(std::tuple{slot.topic, slot.index, slot.group});
        if (known == resting.positions.end() || !named.insert(&known->second).second ||
            !is_at_end(slot, known->second, terms))
            return false;
        slot.position = known->second;
    }
    return true;
}

// Caches the read positions in `resting`. Fails for too many partitions, or if records are unread.
bool rest(Resting& resting, const FetchTerms& terms, const Slots& slots) {
    if (slots.all.size() > kRestingSlotsMax) return false;
    for (const Slot& slot : slots.all) {
        if (!is_at_end(slot, slot.position, terms)) return false;
        resting.positions.insert_or_assign({std::string(slot.topic), slot.index, slot.group},
                                           slot.position);
    }
    return true;
}

// Whole batches seldom fill a partition's limit exactly. As in Kafka, a partition with more records
// than it has returned counts with its limit.
size_t available_bytes(const Slots& slots, const FetchTerms& terms) {
    size_t bytes = 0;
    for (const Slot& slot : slots.all) {
        const std::vector<Bytes> batches = records::split(slot.batches.bytes);
        const auto last = records::read_head(batches.empty() ? "" : batches.back().view());
        const int64_t next = last ? last->last_offset() + 1 : slot.at;
        const int64_t end = terms.reads_committed ? slot.position.stable : slot.position.end;
        bytes += std::max(slot.batches.bytes.size(), next < end ? slot.bytes : 0);
    }
    return bytes;
}

// Reads until the fetch has enough bytes or times out. The references must outlive the task.
port::Task<> gather(Exchange& exchange, const FetchTerms& terms, Slots& slots, Wait& wait,
                    bool is_resumed) {
    const std::vector<Share> shares =
        slots.shares(topic::kCallPartitionsMax, SIZE_MAX,
                     [](const Slot& slot) { return !slot.fault && slot.preferred < 0; });
    std::vector<const Share*> due;
    for (const Share& share : is_resumed ? std::span<const Share>() : shares) {
        due.push_back(&share);
        for (std::string_view last; const Slot* slot : share.slots)
            if (std::exchange(last, slot->topic) != slot->topic)
                wait.listen(share.group, Bytes::copy(topic::notification_key_of(slot->topic)));
    }
    while (std::exchange(is_resumed, false) || !due.empty()) {
        if (!due.empty()) co_await read_shares(exchange, terms, std::exchange(due, {}));
        size_t bytes = 0;
        for (const Slot& slot : slots.all) {
            if (slot.fault) co_return;
            bytes += slot.batches.bytes.size();
        }
        if (bytes >= terms.bytes_min) co_return;
        if (bytes > 0 && available_bytes(slots, terms) >= terms.bytes_min) co_return;
        exchange.parts.metrics.waiting.add(1);
        if (bytes > 0) {
            Wait pause = exchange.new_wait();
            co_await pause.until(std::min(terms.deadline, exchange.now() + kGatherTime));
        }
        const bool has_rung = co_await wait.until(terms.deadline);
        exchange.parts.metrics.waiting.add(-1);
        for (const Share& share : shares)
            if (has_rung && wait.was_rung_in(share.group)) due.push_back(&share);
    }
}

// Tells a consumer the offsets of the partitions that it is to fetch elsewhere. The references must
// outlive the task.
port::Task<> look_at_redirected(Exchange& exchange, Slots& slots) {
    const std::vector<Share> shares = slots.shares(
        topic::kCallPartitionsMax, SIZE_MAX, [](const Slot& slot) { return slot.preferred >= 0; });
    std::vector<const Share*> all;
    all.reserve(shares.size());
    for (const Share& share : shares)
        all.push_back(&share);
    co_await look_at(exchange, all);
}

// Applies the size limit to the whole response, because each group checked only its own part. The
// first batch is always kept, so that a consumer always makes progress.
size_t cut_to_limit(Slots& slots, size_t bytes_max) {
    size_t total = 0;
    for (Slot& slot : slots.all) {
        Bytes& batches = slot.batches.bytes;
        const size_t room = bytes_max - std::min(total, bytes_max);
        if (batches.size() > room) {
            size_t kept = 0;
            for (const Bytes& batch : records::split(batches)) {
                if (total + kept > 0 && kept + batch.size() > room) break;
                kept += batch.size();
            }
            batches = batches.slice(0, kept);
        }
        total += batches.size();
    }
    return total;
}

kafka::fetch::Partition fetched(Slot& slot, bool reads_committed) {
    kafka::fetch::Partition partition{.index = slot.index,
                                      .code = slot.fault.code,
                                      .end_offset = slot.position.end,
                                      .stable_offset = slot.position.stable,
                                      .start_offset = slot.position.start,
                                      .preferred_replica = slot.fault ? -1 : slot.preferred,
                                      .records = std::move(slot.batches.bytes)};
    if (!reads_committed) return partition;
    partition.aborted.emplace();
    for (const topic::Aborted& one : slot.aborted)
        partition.aborted->push_back({one.producer, one.first_offset});
    return partition;
}

// The error makes the Java client leave its follower. librdkafka leaves it only for another broker.
kafka::fetch::Response send_away(const kafka::fetch::Request& request, int32_t broker) {
    kafka::fetch::Response response{.session = request.session};
    for (const kafka::fetch::AskedTopic& asked : request.topics) {
        kafka::fetch::Topic& topic = response.topics.emplace_back(asked.name, asked.id);
        for (const kafka::fetch::AskedPartition& partition : asked.partitions)
            topic.partitions.push_back({.index = partition.index,
                                        .code = Code::NotLeaderOrFollower,
                                        .end_offset = -1,
                                        .preferred_replica = broker});
    }
    return response;
}

}  // namespace

port::Task<kafka::fetch::Response> serve_fetch(Exchange& exchange, kafka::fetch::Request request) {
    using kafka::fetch::Response;
    const Rack rack(exchange, request.rack);
    FetchTerms terms{
        .deadline = exchange.now() +
                    std::min<Duration>(milliseconds(size_of(request.wait_ms)), kFetchWaitMax),
        .bytes_min = std::min(size_of(request.bytes_min), topic::kFetchBytesMax / 4),
        .bytes_max = std::min(size_of(request.bytes_max), kResponseBytesMax),
        .reads_committed = request.isolation != 0,
        .rack = rack};
    if (const Code code = FetchSession::begin_fetch(exchange, request); code != Code::None)
        co_return Response{.code = code};
    if (const int32_t refuge = rack.refuge(); refuge >= 0) co_return send_away(request, refuge);
    const bool has_names = co_await name_topics(exchange, request.topics);
    const auto fill = [](const kafka::fetch::AskedPartition& asked, Slot& slot) {
        slot.at = asked.offset;
        slot.bytes = size_of(asked.bytes_max);
    };
    Slots slots(std::move(request.topics), fill,
                has_names ? Code::UnknownTopicId : Code::NotLeaderOrFollower);
    slots.check(exchange, Action::ReadTopic);
    co_await slots.locate(exchange);
    const bool redirects = co_await rack.redirect(slots);
    if (redirects) terms.bytes_min = 0;
    std::shared_ptr<Resting> resting = std::move(exchange.line->resting);
    const bool is_resumed = resting && resume(*resting, terms, exchange.now(), slots);
    if (!is_resumed) resting = std::make_shared<Resting>(exchange);
    co_await gather(exchange, terms, slots, resting->wait, is_resumed);
    const bool is_old = exchange.version < kFirstFetchOfBatches;
    while (is_old && skip_to_messages(slots))
        co_await gather(exchange, terms, slots, resting->wait, false);
    if (redirects) co_await look_at_redirected(exchange, slots);
    co_await slots.confirm_unknown(exchange);
    if (!redirects && rest(*resting, terms, slots)) exchange.line->resting = std::move(resting);
    // The user may have lost a right during the wait.
    if (exchange.line->user->restrictions() || exchange.line->user->acls)
        slots.check(exchange, Action::ReadTopic);
    exchange.parts.metrics.fetched_bytes.add(
        is_old ? convert_to_messages(exchange.version, slots, terms.bytes_max)
               : cut_to_limit(slots, terms.bytes_max));
    Response response{.session = request.session};
    response.topics = slots.respond<kafka::fetch::Topic>(
        [&terms](Slot& slot) { return fetched(slot, terms.reads_committed); });
    if (response.session != 0) exchange.line->fetch_session->end_fetch(response);
    co_return response;
}

}  // namespace asterias::edge_kafka
