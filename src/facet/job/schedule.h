// facet/job/schedule.h: the ticks of a cron entry, in UTC. Threading: a value.
// Reference: crontab(5), and the cron of Debian where that takes more.
#pragma once

#include <cstdint>
#include <string_view>
#include <tuple>

#include "base/result.h"
#include "wire/members.h"

namespace asterias::job {

// The start of the year 9999. A schedule without ticks has this interval, which all versions read.
inline constexpr int64_t kNeverMs = 253'370'764'800'000;

struct Schedule {
    int64_t every_ms = 0;  // of "@every"; else the five sets count, with a bit for each value
    uint64_t minutes = 0, hours = 0, days = 0, months = 0, weekdays = 0;
    bool takes_either_day = false;  // both fields of days are restricted, so one has to match

    // "@reboot" is stored as a schedule without ticks that has a minute.
    static Schedule at_start() { return {.every_ms = kNeverMs, .minutes = 1}; }
    bool is_at_start() const { return every_ms == kNeverMs && minutes != 0; }

    // The first tick after this time, in milliseconds since 1970, or kNeverMs if there is none.
    int64_t next_after(int64_t wall_ms) const;
    WIRE_FIELDS(every_ms, minutes, hours, days, months, weekdays, takes_either_day)
};

// Five fields, a word such as "@daily", or "@every 10s". Errors: InvalidArgument.
Result<Schedule> read_schedule(std::string_view text);

}  // namespace asterias::job
