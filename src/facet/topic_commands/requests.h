// facet/topic_commands/requests.h: parses the TOPIC.* commands. Each becomes a call that only
// carries its arguments. The gateway runs that call (edge/topic), because only a gateway can tell
// which Raft groups store a topic.
// Threading: pure functions.
#pragma once

#include <span>

#include "facet/parse/grammar.h"
#include "facet/topic/import.h"
#include "facet/topic_commands/cursor.h"
#include "facet/topic_commands/limits.def"

namespace asterias::topic_commands {

inline constexpr int64_t kCountUsual = 100;

enum class Call : int16_t {
#define ROWS_OF "facet/topic_commands/commands.def"
#define CALL_ID(number, id) id = (number),
#include "facet/all/commands.def"
};

grammar::Table command_table();

struct Request {
    resp::CommandId command{};
    std::string name{};
    std::string group{}, prefix{}, after{}, keyspace{};
    std::optional<int32_t> partition{}, partitions{};
    TopicPosition place{};
    Cursor offsets{}, expected{};  // used by TOPIC.COMMIT
    Bytes metadata{};              // likewise
    topic::Import copy{};          // used by TOPIC.IMPORT, without its partition
    size_t count = kCountUsual;
    std::optional<int64_t> wait_ms{};  // 0 means no timeout
    bool reads_committed = true;
    records::Record record{.timestamp = -1};
    bool is_traced = false;  // a node has added the record's trace headers
    topic::Settings settings{};
    std::vector<std::string> unset{};
};
// `words` are the command's arguments. Errors: InvalidArgument, with the complete error reply.
Result<Request> read_request(resp::CommandId command, std::span<const Bytes> words);

bool has_words(const kv::Command& command);
// Requires: has_words().
Request request_in(const kv::Command& command);

}  // namespace asterias::topic_commands
