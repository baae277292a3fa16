// facet/topic_commands/sources.h: the change feed cursor of each topic that records changes of a
// keyspace. The cursor is stored with the topic list, and is created and deleted with its topic. It
// advances in the transaction that appends the changes, so each change is appended once.
// Threading: pure functions.
#pragma once

#include "facet/topic/calls.h"
#include "facet/topic_commands/limits.def"

namespace asterias::topic_commands {

struct Source {
    topic::Topic topic{};
    std::string cursor{};
    WIRE_FIELDS(topic, cursor)
};
struct Sources {
    std::vector<Source> all{};
    std::vector<kv::Striping> stripings{};     // one for each source
    std::vector<topic::Settings> inherited{};  // likewise
    WIRE_FIELDS(all, stripings, inherited)
    // Moves the stripings and the inherited settings into their topics.
    void after_decoding();
};
// Decode the reply with kv::answer_in<Sources>().
kv::Command read_sources();

// Advances a cursor. The reply is kSourceMoved unless the topic exists and its cursor is `from`.
struct MoveSource {
    std::string topic{};
    uint64_t topic_id = 0;
    std::string from{}, to{};  // `from` is empty for a new topic
    WIRE_FIELDS(topic, topic_id, from, to)
};
inline constexpr std::string_view kSourceMoved =
    "CONFLICT another node has appended these changes, or the topic is deleted";
kv::Command command_of(const MoveSource& move);

}  // namespace asterias::topic_commands
