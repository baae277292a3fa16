// facet/job/schedule.h: the ticks of a cron entry, in UTC. Threading: a value.
// Reference: crontab(5), and Debian's cron where it accepts more.
#pragma once

#include <cstdint>
#include <string_view>
#include <tuple>

#include "base/result.h"
#include "wire/members.h"

namespace asterias::job {

// The start of the year 9999. A schedule without ticks has this interval, which old nodes can read.
inline constexpr int64_t kNeverMs = 253'370'764'800'000;

struct Schedule {
    int64_t every_ms = 0;  // the interval of "@every"; if 0, the five bit sets below apply
    uint64_t minutes = 0, hours = 0, days = 0, months = 0, weekdays = 0;
    bool takes_either_day = false;  // both day fields are restricted, so either one may match

    // "@reboot" is stored as a schedule without ticks whose `minutes` is not 0.
    static Schedule at_start() { return {.every_ms = kNeverMs, .minutes = 1}; }
    bool is_at_start() const { return every_ms == kNeverMs && minutes != 0; }

    // Returns the first tick after `wall_ms`, in milliseconds since 1970, or kNeverMs for none.
    int64_t next_after(int64_t wall_ms) const;
    WIRE_FIELDS(every_ms, minutes, hours, days, months, weekdays, takes_either_day)
};

// Parses five cron fields, a word such as "@daily", or "@every 10s". Errors: InvalidArgument.
Result<Schedule> read_schedule(std::string_view text);

}  // namespace asterias::job
