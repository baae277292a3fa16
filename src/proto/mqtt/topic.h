// proto/mqtt/topic.h: topics and their filters (MQTT 5, sections 4.7 and 4.8).
// Threading: pure functions.
#pragma once

#include <optional>
#include <string_view>

#include "proto/mqtt/limits.def"

namespace asterias::mqtt {

// Iterates over the slash-separated levels of a topic or filter. An empty string has one level.
class Levels {
public:
    explicit Levels(std::string_view text) : rest_(text) {}

    bool at_end() const { return at_end_; }
    std::string_view take() {
        const size_t slash = rest_.find('/');
        const std::string_view level = rest_.substr(0, slash);
        at_end_ = slash == rest_.npos;
        rest_.remove_prefix(at_end_ ? rest_.size() : slash + 1);
        return level;
    }

private:
    std::string_view rest_;
    bool at_end_ = false;
};

// A parsed "$share/GROUP/PATTERN". For a plain pattern, `group` is empty.
struct Filter {
    std::string_view group, pattern;
};

// Returns true for valid UTF-8 that does not contain U+0000.
bool is_text(std::string_view bytes);
bool is_topic(std::string_view text);
std::optional<Filter> read_filter(std::string_view text);
inline constexpr std::string_view kFilterRule =
    "in a filter, + and # each stand for a whole level, and # only for the last; it has 1 to 4096 "
    "bytes in at most 128 levels (mqtt-topic-bytes-max, mqtt-levels-max)";

// A wildcard in the first level of a filter does not match a topic that starts with "$".
inline bool is_hidden(std::string_view topic) { return topic.starts_with('$'); }
bool matches(std::string_view pattern, std::string_view topic);
inline constexpr std::string_view kSystemPrefix = "$SYS/", kFiguresPrefix = "$SYS/broker/";
// Returns true for the topics of the broker's own figures. Bridges report their state beside them.
inline bool is_reserved(std::string_view topic) {
    return topic.starts_with(kFiguresPrefix) && !matches("$SYS/broker/connection/+/state", topic);
}
// Returns the prefix that all topics matching `pattern` share.
std::string_view prefix_of(std::string_view pattern);

}  // namespace asterias::mqtt
