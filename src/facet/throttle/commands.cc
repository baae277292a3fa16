// CL.THROTTLE, the rate limiter command of redis-cell.
#include "core/store/run.h"
#include "facet/throttle/limits.def"

namespace asterias::kv {
namespace {

__extension__ using Nanos = __int128;
constexpr int64_t kNanosPerMs = 1'000'000, kNanosPerSecond = 1'000'000'000;
constexpr int64_t kRefillSecondsMax = kThrottleYearsMax * 365 * 24 * 3600;

// Rounds up to seconds after dropping fractions of a millisecond, as redis-cell does.
Reply in_seconds(Nanos time) {
    return Reply::number(static_cast<int64_t>((time / kNanosPerMs + 999) / 1000));
}

}  // namespace

Reply cl_throttle(Run& run) {
    if (run.c.values.size() > 4) return wrong_arity(run);
    int64_t numbers[] = {0, 0, 0, 1};
    for (size_t i = 0; i < run.c.values.size(); ++i)
        if (!parse_integer(run.c.values[i].view(), numbers[i])) return Reply::error(kNotInteger);
    const auto [max_burst, count, period, quantity] = numbers;
    if (max_burst < 0 || quantity < 0 || count < 1 || period < 1)
        return Reply::error(
            "ERR the count and the period are 1 or more, and the burst and the quantity 0 or more");
    const Nanos interval = Nanos{std::min(period, kRefillSecondsMax)} * kNanosPerSecond / count;
    const Nanos tolerance = interval * (Nanos{max_burst} + 1);
    if (interval == 0 || period > kRefillSecondsMax ||
        tolerance > Nanos{kRefillSecondsMax} * kNanosPerSecond)
        return Reply::error(
            "ERR the rate is at most 1000000000 a second, and a burst comes back within 100 years "
            "(throttle-years-max)");
    if (run.has_other_type(Type::String)) return Reply::error(kWrongType);
    const Record* record = run.live(0);
    int64_t whole_at = 0;
    if (record && (record->in_pieces || !parse_integer(record->value.view(), whole_at)))
        return Reply::error(kNotInteger);

    const Nanos now = Nanos{run.context.now_ms} * kNanosPerMs, cost = interval * quantity;
    Nanos used = std::max<Nanos>(0, whole_at - now);
    const Nanos excess = used + cost - tolerance;
    if (excess <= 0 && cost > 0) {
        used += cost;
        const auto until = static_cast<int64_t>(now + used);
        Record next;
        next.expiry_ms = (until + kNanosPerMs - 1) / kNanosPerMs;
        next.value = Bytes::copy(std::to_string(until));
        run.put(run.keys[0], std::move(next));
    }
    return Reply::array(
        Reply::number(excess > 0), Reply::number(max_burst + 1),
        Reply::number(static_cast<int64_t>(std::max<Nanos>(0, tolerance - used) / interval)),
        excess > 0 && cost <= tolerance ? in_seconds(excess) : Reply::number(-1), in_seconds(used));
}

}  // namespace asterias::kv
