// Produce. Regardless of `acks`, a batch is acknowledged once a quorum has it on disk.
#include <list>
#include <map>

#include "edge/kafka/handlers.h"
#include "edge/kafka/limits.def"
#include "edge/kafka/slots.h"
#include "edge/shared/gateway.h"

namespace asterias::edge_kafka {
namespace {

// Limits on one append command. Its reply must be small enough to store for deduplicating retries.
constexpr size_t kAppendedMax = 64, kAppendBytes = 1024 * 1024;
// All connections together validate about this many bytes in one turn of the event loop.
constexpr size_t kCheckedBytesOfTurn = 1024 * 1024;
constexpr Duration kEarlierLook = milliseconds(5);

Fault fault_of_batch(const Error& error) {
    return {error.code == Errc::Corrupt       ? Code::CorruptMessage
            : error.code == Errc::Limit       ? Code::MessageTooLarge
            : error.code == Errc::Unsupported ? Code::UnsupportedForMessageFormat
                                              : Code::InvalidRecord,
            error.context};
}

// Validates one batch. Returns the number of bytes examined, or an upper bound.
size_t check_batch(Exchange& exchange, const std::optional<Bytes>& transaction, Slot& slot) {
    const auto head = records::read_head(slot.batches.bytes.view());
    if (head && head->is_transactional &&
        !(transaction &&
          exchange.permits(resp::CommandId::TopicAppend, users::kWrite, transaction->view()))) {
        slot.fault = {Code::TransactionalIdAuthorizationFailed};
        return 0;
    }
    auto valid = records::validate(slot.batches.bytes);
    if (valid) {
        slot.batches = std::move(*valid);
        return slot.batches.inflated_bytes;
    }
    slot.fault = fault_of_batch(valid.error());
    return head && head->codec != records::Codec::None ? records::kInflatedBytesMax : slot.bytes;
}

// The references must outlive the task.
port::Task<> check_batches(Exchange& exchange, std::optional<Bytes> transaction, Slots& slots) {
    Parts& parts = exchange.parts;
    size_t checked = 0;
    for (Slot& slot : slots.all) {
        if (!slot.fault && checked > kCheckedBytesMax)
            slot.fault = {Code::NotLeaderOrFollower,
                          "the batches before this one decompress to more than 268435456 bytes "
                          "(kafka-inflated-bytes-max); send it again"};
        if (slot.fault) continue;
        while (parts.checked_at == exchange.now() && parts.checked_bytes >= kCheckedBytesOfTurn)
            co_await port::sleep(parts.gateway.shard, microseconds(100));
        if (std::exchange(parts.checked_at, exchange.now()) != exchange.now())
            parts.checked_bytes = 0;
        const size_t bytes = check_batch(exchange, transaction, slot);
        parts.checked_bytes += bytes;
        checked += bytes;
    }
}

bool may_be_repeated(const Slot& slot) {
    const Code code = slot.fault.code;
    return code == Code::NotLeaderOrFollower || code == Code::RequestTimedOut ||
           code == Code::KafkaStorageError || code == Code::UnknownTopicOrPartition;
}

bool has_gap(const Slot& slot) { return slot.fault.code == Code::OutOfOrderSequenceNumber; }

void note_failures(Exchange& exchange, const Slots& slots) {
    Line& line = *exchange.line;
    for (const Slot& slot : slots.all) {
        if (may_be_repeated(slot))
            line.failed_produce = std::max(line.failed_produce, exchange.number);
        if (!slot.numbering || has_gap(slot)) continue;
        if (slot.fault)
            line.refusals.add(slot.partition(), *slot.numbering, exchange.number);
        else if (!line.refusals.empty())
            line.refusals.forget(slot.partition(), *slot.numbering);
    }
}

// All requests enter the groups in the same order, so no two wait for each other. The references
// must outlive the task.
port::Task<> enter(Parts& parts, const std::vector<Share>& shares,
                   std::list<Intake::Ticket>& tickets) {
    std::map<kv::Facet, size_t> bytes_by_group;
    for (const Share& share : shares)
        bytes_by_group[share.group] += share.bytes;
    for (const auto& [group, bytes] : bytes_by_group) {
        const auto intake =
            parts.intakes.try_emplace(group, parts.gateway.shard, kAppendingBytesMax);
        co_await tickets.emplace_back(intake.first->second, bytes).wait();
    }
}

// The references must outlive the task.
port::Task<> append_batches(Exchange& exchange, std::vector<Share> shares, bool may_overtake) {
    std::vector<kv::Command> commands;
    for (const Share& share : shares) {
        topic::Append append{.may_overtake = may_overtake};
        for (const Slot* slot : share.slots)
            append.items.push_back({slot->partition(), slot->batches});
        commands.push_back(command_of(share.group, append));
    }
    Store::Sent sent(exchange.parts.store, std::move(commands), exchange.stream());
    if (!exchange.lets_next_begin) exchange.let_next_begin();
    const std::vector<kv::Reply> replies = co_await sent.replies();
    for (size_t i = 0; i < shares.size(); ++i)
        shares[i].take(replies[i]);
}

// Handles batches that were refused for a sequence gap, after the earlier requests have ended. If
// no earlier batch failed, the batch is sent again, because the partition may just have forgotten
// the producer. Otherwise it gets the earlier batch's temporary error: on a gap error, librdkafka
// would start a new epoch and duplicate all batches with an unknown outcome. The references must
// outlive the task.
port::Task<> settle_gaps(Exchange& exchange, Slots& slots) {
    Line& line = *exchange.line;
    ++line.settling;
    for (Wait wait = exchange.new_wait(); line.answered + 1 < exchange.number && !wait.has_ended();)
        co_await wait.until(exchange.now() + kEarlierLook);
    const bool is_in_doubt = line.answered + 1 < exchange.number;
    const auto overtakes_none = [&](const Slot& slot) {
        return has_gap(slot) && slot.numbering && !is_in_doubt &&
               !line.refusals.has_one_before(slot.partition(), *slot.numbering, exchange.number);
    };
    std::vector<Share> again = slots.shares(kAppendedMax, kAppendBytes, overtakes_none);
    co_await append_batches(exchange, std::move(again), false);
    --line.settling;
    note_failures(exchange, slots);
    const bool follows_failure =
        line.failed_produce != 0 && line.failed_produce + kRequestsUnderWay >= exchange.number;
    for (Slot& slot : slots.all)
        if (has_gap(slot) && (follows_failure || is_in_doubt))
            slot.fault = {Code::NotLeaderOrFollower, "an earlier batch has to be sent again first"};
}

void count_batches(Parts& parts, const Slots& slots) {
    Metrics& metrics = parts.metrics;
    for (const Slot& slot : slots.all) {
        if (slot.fault) {
            metrics.refused_batches.add();
            parts.gateway.recorder.count_refusal(slot.fault.message);
            continue;
        }
        metrics.produced.add(records::read_head(slot.batches.bytes.view())->count);
        metrics.produced_bytes.add(slot.bytes);
    }
}

void write_produced(Exchange& exchange, const Slots& slots) {
    kafka::Writer& out = exchange.out;
    slots.write(out, [&](const Slot& slot) {
        out.code(slot.fault.code).i64(slot.position.offset);
        if (exchange.version >= 2) out.i64(slot.position.timestamp);
        if (exchange.version >= 5) out.i64(slot.position.start);
        if (exchange.version < 8) return;
        out.count(0);
        slot.fault.message.empty() ? out.null_text() : out.text(slot.fault.message);
    });
    if (exchange.version >= 1) out.i32(0);
}

}  // namespace

port::Task<> serve_produce(Exchange& exchange) {
    kafka::Reader& in = exchange.in;
    const auto transaction = exchange.version >= 3 ? in.nullable_text() : std::nullopt;
    const int16_t acks = in.i16();
    in.i32();  // skip the timeout, because command-timeout applies instead
    Slots slots(in, [&](Slot& slot) {
        slot.batches.bytes = in.bytes();
        slot.bytes = slot.batches.bytes.size();
        if (const auto head = records::read_head(slot.batches.bytes.view());
            head && head->producer.id >= 0)
            slot.numbering = Numbering{head->producer, head->base_sequence};
        if (acks < -1 || acks > 1) slot.fault = {Code::InvalidRequiredAcks};
    });
    if (!in.ok()) co_return;
    slots.check(exchange, resp::CommandId::TopicAppend, users::kWrite);
    co_await check_batches(exchange, transaction, slots);
    co_await slots.locate(exchange);

    std::vector<Share> shares = slots.shares(kAppendedMax, kAppendBytes);
    std::list<Intake::Ticket> tickets;
    const bool is_alone = exchange.line->answered + 1 == exchange.number;
    if (!is_alone || exchange.bytes > kSmallBytes) co_await enter(exchange.parts, shares, tickets);
    co_await append_batches(exchange, std::move(shares), true);
    tickets.clear();
    note_failures(exchange, slots);
    if (std::ranges::any_of(slots.all, has_gap)) co_await settle_gaps(exchange, slots);
    co_await slots.confirm_unknown(exchange);

    count_batches(exchange.parts, slots);
    if (acks != 0) co_return write_produced(exchange, slots);
    exchange.has_response = false;
    // As in Kafka, a producer with acks=0 learns of an error only by being disconnected.
    for (const Slot& slot : slots.all)
        if (slot.fault)
            exchange.closes = "a batch with acks=0 has failed with Kafka's error " +
                              std::to_string(std::to_underlying(slot.fault.code));
}

}  // namespace asterias::edge_kafka
