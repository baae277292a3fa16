// ListOffsets and DeleteRecords.
#include "edge/kafka/handlers.h"
#include "edge/kafka/slots.h"

namespace asterias::edge_kafka {
namespace {

constexpr int64_t kLatest = -1, kEarliest = -2;
// A look-up by time may decompress a batch, and the reply of a write has to be small.
constexpr size_t kSoughtMax = 64;
constexpr size_t kSharesOfRound = 16;  // the commands that one request has under way

// `call` is a topic::Look or a topic::Trim without items. The references outlive the task.
template <typename Call>
port::Task<> run_on_slots(Exchange& exchange, std::vector<Share> shares, Call call) {
    for (size_t first = 0; first < shares.size(); first += kSharesOfRound) {
        const auto round =
            std::span(shares).subspan(first, std::min(kSharesOfRound, shares.size() - first));
        std::vector<kv::Command> commands;
        for (const Share& share : round) {
            call.items.clear();
            for (const Slot* slot : share.slots)
                call.items.push_back({slot->partition(), slot->at});
            commands.push_back(command_of(share.group, call));
        }
        const std::vector<kv::Reply> replies = co_await exchange.run_all(std::move(commands));
        for (size_t i = 0; i < round.size(); ++i)
            round[i].take(replies[i]);
    }
}

bool is_unfinished(const Slot& slot) {
    return slot.position.refusal == topic::Refusal::TooMuchWork;
}

int64_t offset_found(const Slot& slot, bool reads_committed) {
    if (slot.fault) return -1;
    if (slot.at == kLatest) return reads_committed ? slot.position.stable : slot.position.end;
    return slot.at == kEarliest ? slot.position.start : slot.position.offset;
}

}  // namespace

port::Task<> serve_list_offsets(Exchange& exchange) {
    kafka::Reader& in = exchange.in;
    const int16_t version = exchange.version;
    in.i32();  // the ID of a replica
    const bool reads_committed = version >= 2 && in.i8() != 0;
    Slots slots(in, [&](Slot& slot) {
        if (version >= 4) in.i32();  // the epoch of the leader
        slot.at = in.i64();
        if (version == 0) in.i32();  // how many offsets
        if (slot.at < kEarliest) slot.fault = {Code::UnsupportedVersion};
    });
    if (!in.ok()) co_return;
    const bool may_read = exchange.allows(resp::CommandId::TopicRead, users::kAny, std::nullopt);
    slots.check(exchange, may_read ? resp::CommandId::TopicRead : resp::CommandId::TopicInfo,
                users::kRead);
    co_await slots.locate(exchange);
    const topic::Look look{.reads_committed = reads_committed};
    for (auto shares = slots.shares(kSoughtMax); !shares.empty();) {
        co_await run_on_slots(exchange, std::exchange(shares, {}), look);
        if (!exchange.line->is_gone) shares = slots.shares(kSoughtMax, SIZE_MAX, is_unfinished);
    }
    co_await slots.confirm_unknown(exchange);

    kafka::Writer& out = exchange.out;
    if (version >= 2) out.i32(0);
    slots.write(out, [&](const Slot& slot) {
        const int64_t offset = offset_found(slot, reads_committed);
        out.code(slot.fault.code);
        if (version == 0)
            offset < 0 ? out.count(0) : out.count(1).i64(offset);
        else
            out.i64(slot.position.timestamp).i64(offset);
        if (version >= 4) out.i32(-1);
    });
}

port::Task<> serve_delete_records(Exchange& exchange) {
    kafka::Reader& in = exchange.in;
    Slots slots(in, [&](Slot& slot) {
        slot.at = in.i64();
        if (slot.at < kLatest) slot.fault = {Code::OffsetOutOfRange};
    });
    if (!in.ok()) co_return;
    slots.check(exchange, resp::CommandId::TopicTrim, users::kWrite);
    co_await slots.locate(exchange);
    co_await run_on_slots(exchange, slots.shares(kSoughtMax), topic::Trim{});
    co_await slots.confirm_unknown(exchange);
    kafka::Writer& out = exchange.out.i32(0);
    slots.write(out, [&](const Slot& slot) {
        out.i64(slot.fault ? -1 : slot.position.start).code(slot.fault.code);
    });
}

}  // namespace asterias::edge_kafka
