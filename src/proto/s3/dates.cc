#include "proto/s3/dates.h"

#include <algorithm>
#include <chrono>

#include "proto/http/message.h"
#include "proto/http/request.h"
#include "wire/text.h"

namespace asterias::s3 {

namespace chrono = std::chrono;

std::optional<int64_t> parse_compact_date(std::string_view text) {
    if (text.size() != 16 || text[8] != 'T' || text[15] != 'Z') return std::nullopt;
    const auto day = http::number_of(text.substr(0, 8)), time = http::number_of(text.substr(9, 6));
    if (!day || !time) return std::nullopt;
    const chrono::year_month_day date(chrono::year(static_cast<int>(*day / 10'000)),
                                      chrono::month(static_cast<unsigned>(*day / 100 % 100)),
                                      chrono::day(static_cast<unsigned>(*day % 100)));
    const uint64_t hour = *time / 10'000, minute = *time / 100 % 100, second = *time % 100;
    if (!date.ok() || hour > 23 || minute > 59 || second > 60) return std::nullopt;
    return chrono::sys_seconds(chrono::sys_days(date)).time_since_epoch().count() +
           static_cast<int64_t>(hour * 3600 + minute * 60 + second);
}

std::optional<int64_t> parse_http_date(std::string_view text) {
    http::cut(text, ", ");
    const size_t blank = text.rfind(' ');
    const std::string_view zone = text.substr(blank + 1);
    if (zone != "GMT" && zone != "UTC" && zone != "+0000" && zone != "-0000") return std::nullopt;
    const std::string date = (text.find(' ') == 1 ? "0" : "") + std::string(text.substr(0, blank));
    const auto second = http::parse_date("Sun, " + date + " GMT");  // the weekday is not checked
    // S3 takes only the first form of a date, with the month spelled as in "Nov".
    const bool is_usual =
        second && date[2] == ' ' && date[3] < 'a' && date[4] >= 'a' && date[5] >= 'a';
    return is_usual ? second : std::nullopt;
}

std::optional<int64_t> parse_iso_date(std::string_view text) {
    if (text.size() < 20 || text[4] != '-' || text[7] != '-' || text[13] != ':' || text[16] != ':')
        return std::nullopt;
    std::string compact(text.substr(0, 19));
    std::erase_if(compact, [](char letter) { return letter == '-' || letter == ':'; });
    const auto second = parse_compact_date(compact + "Z");
    std::string_view zone = text.substr(19);
    if (zone.starts_with('.'))
        zone.remove_prefix(std::min(zone.find_first_not_of("0123456789", 1), zone.size()));
    if (!second || zone == "Z") return second;
    if (zone.size() != 6 || (zone[0] != '+' && zone[0] != '-') || zone[3] != ':')
        return std::nullopt;
    const auto hours = http::number_of(zone.substr(1, 2)),
               minutes = http::number_of(zone.substr(4));
    if (!hours || !minutes) return std::nullopt;
    const auto offset = static_cast<int64_t>(*hours * 3600 + *minutes * 60);
    return zone[0] == '+' ? *second - offset : *second + offset;
}

std::string iso_date_of(int64_t second) { return wire::iso_time_of(second * 1000); }

std::string exact_date_of(int64_t ms) {
    std::string text = iso_date_of(ms / 1000);
    return text.replace(text.size() - 4, 3, std::to_string(1000 + ms % 1000).substr(1));
}

}  // namespace asterias::s3
