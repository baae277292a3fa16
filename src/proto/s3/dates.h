// proto/s3/dates.h: the forms of time in S3. Seconds count from 1970. Threading: pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace asterias::s3 {

// "20130524T000000Z"
std::optional<int64_t> parse_compact_date(std::string_view text);
// "Sun, 06 Nov 1994 08:49:37 GMT", also with UTC or +0000.
std::optional<int64_t> parse_http_date(std::string_view text);
// "1994-11-06T08:49:37Z", also with an offset such as +01:00. A fraction of a second is dropped.
std::optional<int64_t> parse_iso_date(std::string_view text);
// "1994-11-06T08:49:37.000Z"
std::string iso_date_of(int64_t second);
// "1994-11-06T08:49:37.250Z"
std::string exact_date_of(int64_t ms);

}  // namespace asterias::s3
