#include "core/store/lease.h"

#include <algorithm>

#include "core/store/command.h"
#include "core/store/run.h"

namespace asterias::kv {

Bytes encode(const LeaseTimer& timer) {
    wire::Writer out(24);
    out.varint(static_cast<uint64_t>(timer.ttl_ms)).varint(static_cast<uint64_t>(timer.left_ms));
    return out.varint(timer.era).take();
}

Result<LeaseTimer> decode_lease_timer(const Bytes& bytes) {
    wire::Reader in(bytes);
    const LeaseTimer timer{static_cast<int64_t>(in.varint()), static_cast<int64_t>(in.varint()),
                           in.varint()};
    if (!in.ok() || !in.at_end() || timer.ttl_ms < 1 || timer.ttl_ms > kLeaseMsMost ||
        timer.left_ms < 0 || timer.left_ms > timer.ttl_ms)
        return fail(Errc::Corrupt, "timer of a lease");
    return timer;
}

void begin_lease(Run& run, std::string_view id, int64_t ttl_ms, uint64_t era) {
    const LeaseTimer timer{.ttl_ms = std::clamp<int64_t>(ttl_ms, 1, kLeaseMsMost), .era = era};
    Record record;
    record.value = encode(timer);
    run.put(data_key(run.keyspace(), kLeaseDatabase, id), std::move(record));
}

void end_lease(Run& run, std::string_view id) {
    run.writes.push_back({data_key(run.keyspace(), kLeaseDatabase, id), {}});
}

Command timer_command(Facet facet, Bytes id) {
    return facet_call(facet, timer_call_of(facet), {std::move(id)});
}

Command lease_command(Facet facet, LeaseStep step, Bytes id) {
    return {.op = Op::Call,
            .facet = facet,
            .database = kLeaseDatabase,
            .number = static_cast<int64_t>(step),
            .keys = {std::move(id)}};
}

}  // namespace asterias::kv
