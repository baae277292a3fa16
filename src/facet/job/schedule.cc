#include "facet/job/schedule.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <vector>

#include "base/ascii.h"
#include "base/text.h"
#include "wire/text.h"

namespace asterias::job {
namespace {

constexpr int64_t kMinuteMs = 60'000, kDayMinutes = 1440, kDayMs = kDayMinutes * kMinuteMs;
constexpr int64_t kDaysBetweenTicksMost = int64_t{41} * 366;  // a 29 February on a given weekday
constexpr size_t kScheduleBytesMost = 4096;

struct Field {
    std::string_view name;
    unsigned least, most;
    std::string_view words{};  // of three letters each, from `least` on
};
constexpr Field kFields[] = {{"minute", 0, 59},
                             {"hour", 0, 23},
                             {"day of the month", 1, 31},
                             {"month", 1, 12, "janfebmaraprmayjunjulaugsepoctnovdec"},
                             {"day of the week", 0, 7, "sunmontuewedthufrisat"}};

constexpr std::pair<std::string_view, std::string_view> kNicknames[] = {
    {"@hourly", "0 * * * *"},  {"@daily", "0 0 * * *"},   {"@midnight", "0 0 * * *"},
    {"@weekly", "0 0 * * 0"},  {"@monthly", "0 0 1 * *"}, {"@yearly", "0 0 1 1 *"},
    {"@annually", "0 0 1 1 *"}};

std::string_view cut_word(std::string_view& text) {
    const auto word =
        text.substr(0, text.find_first_not_of("0123456789abcdefghijklmnopqrstuvwxyz"));
    text.remove_prefix(word.size());
    return word;
}

std::optional<unsigned> value_of(const Field& field, std::string_view text) {
    for (size_t i = 0; 3 * i < field.words.size(); ++i)
        if (field.words.substr(3 * i, 3) == text) return field.least + i;
    const auto number = to_number<unsigned>(text);
    return number >= field.least && number <= field.most ? number : std::nullopt;
}

// Takes one item of a list from `text`: *, 5, 1-5, */10, 1-30/2 or 5/10. A step may be longer than
// its range, and a range that runs backwards is empty.
std::optional<uint64_t> cut_item(const Field& field, std::string_view& text) {
    std::optional<unsigned> first = field.least, last = field.most, step = 1;
    if (!take_prefix(text, "*")) {
        first = value_of(field, cut_word(text));
        if (take_prefix(text, "-")) {
            const std::string_view word = cut_word(text);
            last = value_of(field, word);
            if (word == "sun" && last && first > 0u) last = field.most;
        } else if (!text.starts_with('/')) {
            last = first;
        }
    }
    if (take_prefix(text, "/")) step = to_number<unsigned>(cut_word(text));
    if (!first || !last || !step || *step == 0) return std::nullopt;
    uint64_t bits = 0;
    for (uint64_t value = *first; value <= *last; value += *step)
        bits |= uint64_t{1} << value;
    return bits;
}

// Like cron, this ignores the rest of a field if no comma follows an item.
Result<uint64_t> read_field(const Field& field, std::string_view text) {
    uint64_t all = 0;
    std::string_view rest = text;
    do {
        const auto bits = cut_item(field, rest);
        if (!bits)
            return fail(Errc::InvalidArgument,
                        "the " + std::string(field.name) + " of the schedule takes values from " +
                            std::to_string(field.least) + " to " + std::to_string(field.most) +
                            ", as in *, 5, 1-5, */2 or 1,3, and not '" + without_controls(text) +
                            "'");
        all |= *bits;
    } while (take_prefix(rest, ","));
    return all;
}

Result<Schedule> read_interval(std::string_view text) {
    constexpr std::pair<std::string_view, int64_t> kUnits[] = {
        {"s", 1000}, {"m", kMinuteMs}, {"min", kMinuteMs}, {"h", 60 * kMinuteMs}, {"d", kDayMs}};
    const size_t digits = std::min(text.find_first_not_of("0123456789"), text.size());
    const int64_t count = to_number<unsigned>(text.substr(0, digits)).value_or(0);
    for (const auto& [unit, unit_ms] : kUnits)
        if (unit == text.substr(digits) && count > 0 && count * unit_ms <= 366 * kDayMs)
            return Schedule{.every_ms = count * unit_ms};
    return fail(Errc::InvalidArgument,
                "@every takes a whole number with s, m, h or d, from 1s to 366d, as in @every 90s");
}

bool has_bit(uint64_t bits, uint64_t value) { return bits >> value & 1; }

}  // namespace

int64_t Schedule::next_after(int64_t wall_ms) const {
    if (every_ms > 0) return (wall_ms / every_ms + 1) * every_ms;
    if (minutes == 0 || hours == 0) return kNeverMs;
    const int64_t first = std::max<int64_t>(wall_ms, 0) / kMinuteMs + 1;
    int64_t day = first / kDayMinutes, minute = first % kDayMinutes;
    for (const int64_t end = day + kDaysBetweenTicksMost; day < end; ++day, minute = 0) {
        const std::chrono::sys_days date{std::chrono::days(day)};
        const std::chrono::year_month_day civil(date);
        const bool by_month = has_bit(days, static_cast<unsigned>(civil.day()));
        const bool by_week = has_bit(weekdays, std::chrono::weekday(date).c_encoding());
        if (!has_bit(months, static_cast<unsigned>(civil.month())) ||
            !(takes_either_day ? by_month || by_week : by_month && by_week))
            continue;
        for (; minute < kDayMinutes; ++minute)
            if (has_bit(hours, minute / 60) && has_bit(minutes, minute % 60))
                return day * kDayMs + minute * kMinuteMs;
    }
    return kNeverMs;
}

Result<Schedule> read_schedule(std::string_view given) {
    auto words = wire::split_words(lower_case(given.substr(0, kScheduleBytesMost)), " \t\r\n");
    if (given.size() > kScheduleBytesMost) words.clear();
    if (words.size() == 2 && words[0] == "@every") return read_interval(words[1]);
    if (words.size() == 1 && words[0] == "@reboot") return Schedule::at_start();
    for (const auto& [nickname, meaning] : kNicknames)
        if (words.size() == 1 && words[0] == nickname) return read_schedule(meaning);
    if (words.size() != std::size(kFields))
        return fail(Errc::InvalidArgument,
                    "a schedule has five fields (minute, hour, day, month, weekday), as in "
                    "'*/5 * * * *', or is @hourly, @daily, @weekly, @monthly, @yearly, "
                    "@reboot or '@every 10s'");
    Schedule schedule{.takes_either_day = words[2][0] != '*' && words[4][0] != '*'};
    uint64_t* const sets[] = {&schedule.minutes, &schedule.hours, &schedule.days, &schedule.months,
                              &schedule.weekdays};
    for (size_t i = 0; i < words.size(); ++i)
        *sets[i] = TRY(read_field(kFields[i], words[i]));
    schedule.weekdays |= schedule.weekdays >> 7;  // both 0 and 7 are Sunday
    return schedule.next_after(0) == kNeverMs ? Schedule{.every_ms = kNeverMs} : schedule;
}

}  // namespace asterias::job
