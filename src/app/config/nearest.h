// app/config/nearest.h: what somebody may have meant who misspelt a name. Threading: pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace asterias::config {

struct Word {
    std::string_view redis, ours;
};
inline constexpr Word kSettingsOfRedis[] = {
    {"bind", "host"},          {"dir", "data"},
    {"loglevel", "log-level"}, {"lua-time-limit", "busy-reply-threshold"},
    {"port", "resp-port"},     {"proto-max-bulk-len", "value-bytes-max"}};

// What users of Redis call otherwise, if it is among `names`; else the nearest of them by letters
// put in, taken out or changed, without regard to capitals, and with _ as -; the first of equals.
// Empty: none is near. Names may begin with --.
std::string_view nearest_of(std::string_view name, const std::vector<std::string_view>& names);

// Of a setting of Redis that has none here: what is there instead; empty: it is no such.
std::string_view instead_of(std::string_view name);

}  // namespace asterias::config
