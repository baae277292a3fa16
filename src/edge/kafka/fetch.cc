// Kafka's Fetch request. It reads the Raft groups that hold the partitions in parallel, and rereads
// one that reports new records. There are no fetch sessions, so each request names all partitions.
#include "edge/kafka/handlers.h"
#include "edge/kafka/limits.def"
#include "edge/kafka/slots.h"
#include "edge/shared/gateway.h"

namespace asterias::edge_kafka {

// The state of a consumer that has read all its partitions to the end. It stays subscribed between
// fetches, so the next fetch reads only the groups with new records, and idle groups stay quiet.
struct Resting {
    explicit Resting(Exchange& exchange)
        : wait(exchange.parts.bells, exchange.line->id, exchange.line->is_gone),
          read_at(exchange.now()) {}

    Wait wait;
    const Instant read_at;
    std::map<std::tuple<Bytes, int32_t, kv::Facet>, topic::Position> positions;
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

size_t size_in(kafka::Reader& in) { return static_cast<size_t>(std::max(in.i32(), 0)); }

struct FetchTerms {
    Instant deadline;
    size_t bytes_min = 0, bytes_max = 0;
    bool reads_committed = false;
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

// Sends one read per Share (partitions of one group) in parallel. References outlive the task.
port::Task<> read_round(Exchange& exchange, const FetchTerms& terms,
                        std::span<const Share* const> shares) {
    Parts& parts = exchange.parts;
    while (parts.store.is_busy())
        co_await port::sleep(parts.gateway.shard, kBudgetLook);
    const size_t bytes_max =
        std::min(terms.bytes_max, parts.response_bytes > kBuffersBytesMax
                                      ? kSmallBytes
                                      : kResponseBytesMax / std::max<size_t>(shares.size(), 1));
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
        const auto known = resting.positions.find({slot.topic, slot.index, slot.group});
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
    Bytes name;
    for (const Slot& slot : slots.all) {
        if (!is_at_end(slot, slot.position, terms)) return false;
        if (name != slot.topic) name = Bytes::copy(slot.topic.view());
        resting.positions.insert_or_assign({name, slot.index, slot.group}, slot.position);
    }
    return true;
}

// Reads until the fetch has enough bytes or times out. The references must outlive the task.
port::Task<> gather(Exchange& exchange, const FetchTerms& terms, Slots& slots, Wait& wait,
                    bool is_resumed) {
    const std::vector<Share> shares = slots.shares(topic::kCallPartitionsMax);
    std::vector<const Share*> due;
    for (const Share& share : is_resumed ? std::span<const Share>() : shares) {
        due.push_back(&share);
        const Bytes* last = nullptr;
        for (const Slot* slot : share.slots)
            if (const Bytes* before = std::exchange(last, &slot->topic);
                !before || *before != *last)
                wait.listen(share.group, Bytes::copy(topic::bell_of(last->view())));
    }
    while (std::exchange(is_resumed, false) || !due.empty()) {
        if (!due.empty()) co_await read_shares(exchange, terms, std::exchange(due, {}));
        size_t bytes = 0;
        for (const Slot& slot : slots.all) {
            if (slot.fault) co_return;
            bytes += slot.batches.bytes.size();
        }
        if (bytes >= terms.bytes_min) co_return;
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

void write_fetched(Exchange& exchange, const Slots& slots, bool reads_committed) {
    kafka::Writer& out = exchange.out;
    slots.write(out, [&](const Slot& slot) {
        out.code(slot.fault.code).i64(slot.position.end).i64(slot.position.stable);
        if (exchange.version >= 5) out.i64(slot.position.start);
        reads_committed ? out.count(slot.aborted.size()) : out.null_array();
        for (size_t i = 0; reads_committed && i < slot.aborted.size(); ++i)
            out.i64(slot.aborted[i].producer).i64(slot.aborted[i].first_offset);
        if (exchange.version >= 11) out.i32(-1);  // no preferred read replica
        out.bytes(slot.batches.bytes);
    });
}

}  // namespace

port::Task<> serve_fetch(Exchange& exchange) {
    kafka::Reader& in = exchange.in;
    in.i32();  // skip the replica ID
    const FetchTerms terms{
        .deadline = exchange.now() + std::min<Duration>(milliseconds(size_in(in)), kFetchWaitMax),
        .bytes_min = std::min(size_in(in), topic::kFetchBytesMax / 4),
        .bytes_max = std::min(size_in(in), kResponseBytesMax),
        .reads_committed = in.i8() != 0};
    const int32_t session = exchange.version >= 7 ? in.i32() : 0;
    const int32_t session_epoch = exchange.version >= 7 ? in.i32() : 0;
    Slots slots(in, [&](Slot& slot) {
        if (exchange.version >= 9) in.i32();  // skip the leader epoch
        slot.at = in.i64();
        if (exchange.version >= 5) in.i64();  // skip the replica's log start offset
        slot.bytes = size_in(in);
    });
    if (!in.ok()) co_return;
    exchange.out.i32(0);
    if (session != 0 && session_epoch > 0) {
        exchange.out.code(Code::FetchSessionIdNotFound).i32(0).count(0);
        co_return;
    }
    slots.check(exchange, resp::CommandId::TopicRead, users::kRead);
    co_await slots.locate(exchange);
    std::shared_ptr<Resting> resting = std::move(exchange.line->resting);
    const bool is_resumed = resting && resume(*resting, terms, exchange.now(), slots);
    if (!is_resumed) resting = std::make_shared<Resting>(exchange);
    co_await gather(exchange, terms, slots, resting->wait, is_resumed);
    co_await slots.confirm_unknown(exchange);
    if (rest(*resting, terms, slots)) exchange.line->resting = std::move(resting);
    // The user may have lost a right during the wait.
    if (exchange.line->user->restrictions())
        slots.check(exchange, resp::CommandId::TopicRead, users::kRead);
    exchange.parts.metrics.fetched_bytes.add(cut_to_limit(slots, terms.bytes_max));
    if (exchange.version >= 7) exchange.out.code(Code::None).i32(0);
    write_fetched(exchange, slots, terms.reads_committed);
}

}  // namespace asterias::edge_kafka
