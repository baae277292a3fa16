// INCR and its family (t_string.c, util.c of Redis 7.0).
#include <charconv>
#include <cmath>

#include "base/mutant.h"
#include "core/store/run.h"
#include "facet/string/operations.h"

namespace asterias::kv {
Reply incr_by(Run& run) {
    const Record* r = run.live(0);
    int64_t value = 0;
    if (r && !parse_integer(r->value.view(), value)) return Reply::error(kNotInteger);
    if (__builtin_add_overflow(value, run.c.number, &value)) return Reply::error(kOverflow);
    char text[24];
    const auto end = std::to_chars(text, text + sizeof text, value).ptr;
    const Record* dated = MUTANT(kv_incr_keeps_passed_deadline) ? run.stored(0) : r;
    run.put(run.keys[0],
            {.expiry_ms = dated ? dated->expiry_ms : 0, .value = Bytes::copy({text, end})});
    return Reply::number(value);
}

Reply incr_by_float(Run& run) {
    const Record* r = run.live(0);
    long double value = 0, increment = 0;
    if (r && !parse_float(r->value.view(), value)) return Reply::error(kNotFloat);
    if (!parse_float(run.c.values[0].view(), increment)) return Reply::error(kNotFloat);
    value += increment;
    if (std::isnan(value) || std::isinf(value)) return Reply::error(kNoNumber);
    Bytes text = float_text(value);
    run.put(run.keys[0], {.expiry_ms = r ? r->expiry_ms : 0, .value = text});
    return Reply::bulk(std::move(text));
}

}  // namespace asterias::kv
