// facet/topic/settings.h: the name and the settings of a topic, as Kafka's tools write them.
// Threading: pure functions.
#pragma once

#include <span>
#include <string>
#include <tuple>
#include <vector>

#include "base/result.h"
#include "facet/topic/limits.def"
#include "wire/members.h"

namespace asterias::topic {

// Errors: InvalidArgument, with a message that states the naming rule.
Result<> check_name(std::string_view name);

struct Setting {
    std::string name{}, value{};
    bool operator==(const Setting&) const = default;
    WIRE_FIELDS(name, value)
};
// The settings that a user has given, sorted by name. Only set() and unset() may change them.
using Settings = std::vector<Setting>;

struct SettingRow {
    std::string_view name, default_value, help;
    // If false, the setting is stored and shown because clients send it, but it does nothing.
    bool has_effect = true;
};
// Returns all known settings, sorted by name.
std::span<const SettingRow> setting_rows();

// A time or a size may have a unit ("7d", "10 MiB"), and is stored as Kafka's plain number.
// Errors: InvalidArgument, with a sentence that names the setting and the values that it takes.
Result<> set(Settings& settings, std::string_view name, std::string_view value);
// Resets the setting to its default. Errors: InvalidArgument for an unknown name.
Result<> unset(Settings& settings, std::string_view name);
// Returns the configured value, or else the default. Requires: `name` is in setting_rows().
std::string_view value_of(const Settings& settings, std::string_view name);

// The settings that a partition acts on.
struct Policy {
    bool deletes = true, compacts = false;
    bool stamps_append_time = false;
    int64_t retention_ms = -1, retention_bytes = -1;  // -1 for no limit
    int64_t batch_bytes_max = 0;
    int64_t compaction_lag_ms_min = 0, compaction_lag_ms_max = 0;
    int64_t tombstone_ms = 0;
    int64_t dirty_per_mille = 0;

    WIRE_FIELDS(deletes, compacts, stamps_append_time, retention_ms, retention_bytes,
                batch_bytes_max, compaction_lag_ms_min, compaction_lag_ms_max, tombstone_ms,
                dirty_per_mille)
};
Policy policy_of(const Settings& settings);

}  // namespace asterias::topic
