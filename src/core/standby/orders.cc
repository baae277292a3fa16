#include "core/standby/orders.h"

#include <algorithm>

#include "core/catalogue/changes.h"
#include "core/standby/group.h"
#include "core/store/command.h"
#include "core/store/items.h"
#include "core/stream/rows.h"

namespace asterias::standby {
namespace {

using What = catalogue::Order::What;

// The first byte tells the leader whether the order waits for locks, or needs space.
uint8_t first_byte_of(Verb verb) {
    if (verb < Verb::Stage) return std::to_underlying(What::ChangeRole);
    return std::to_underlying(verb == Verb::Stage ? What::Stage : What::Apply);
}

std::vector<Order> cut(std::vector<kv::Write> writes, Cursor before, const Cursor& after) {
    before.whole_from = after.whole_from;
    std::vector<Order> orders;
    std::vector<kv::Write> batch;
    size_t bytes = 0;
    const auto end_batch = [&](const Cursor& cursor) {
        wire::Writer out(bytes + 16);
        kv::write_writes(out, std::exchange(batch, {}));
        orders.push_back({.verb = Verb::Stage, .cursor = cursor, .writes = out.take()});
        bytes = 0;
    };
    for (kv::Write& write : writes) {
        const size_t more = write.key.size() + write.record.size() + write.until.size() + 8;
        if (!batch.empty() && (bytes + more > kBatchBytes || batch.size() == kBatchWrites))
            end_batch(before);
        bytes += more;
        batch.push_back(std::move(write));
    }
    end_batch(after);
    return orders;
}

}  // namespace

kv::Command command_of(const Order& order) {
    wire::Writer out(order.writes.size() + 128);
    members::write_member(out.u8(first_byte_of(order.verb)), order);
    return {.op = kv::Op::Boundary, .values = {out.take()}};
}

bool is_order(const kv::Command& command) {
    return command.op == kv::Op::Boundary &&
           (catalogue::is_order(command, What::ChangeRole) ||
            catalogue::is_order(command, What::Stage) || catalogue::is_order(command, What::Apply));
}

Result<Order> order_of(const kv::Command& command) {
    const Bytes& bytes = command.values.front();
    auto order = members::decode<Order>(bytes.suffix(1));
    if (!order || order->verb < Verb::Close || order->verb > Verb::Settle ||
        first_byte_of(order->verb) != bytes[0])
        return fail(Errc::Corrupt, "the order is malformed");
    return std::move(*order);
}

Result<std::vector<Order>> orders_for(const Cursor& cursor, const stream::Run& run, LogIndex end) {
    if (run.after != cursor.after)
        return fail(Errc::Corrupt, "the primary has sent other entries than those asked for");
    Cursor next = cursor;
    next.after = std::min(run.through, end);
    next.whole_from = std::max(cursor.whole_from, next.after);
    std::vector<kv::Write> writes;
    for (const stream::Effects& entry : run.effects) {
        if (entry.index > end) break;
        auto more = TRY(stream::writes_of(run.group, entry.payload, stream::Garbage::AsRecord));
        std::ranges::move(more, std::back_inserter(writes));
    }
    catalogue::keep_last_writes(writes);
    return cut(std::move(writes), cursor, next);
}

std::vector<Order> orders_for(const Cursor& cursor, stream::Slice slice) {
    const Cursor next{cursor.after, std::max(cursor.whole_from, slice.applied), !slice.next.empty(),
                      slice.next.compact()};
    std::vector<kv::Write> writes;
    writes.reserve(slice.rows.size());
    for (stream::Row& row : slice.rows)
        writes.push_back({std::move(row.key), std::move(row.record)});
    std::vector<Order> orders = cut(std::move(writes), cursor, next);
    orders.front().wipes = cursor.next.empty();
    return orders;
}

}  // namespace asterias::standby
