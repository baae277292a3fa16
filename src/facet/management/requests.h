// facet/management/requests.h: parses the commands AMQP.* of the Redis port.
#pragma once

#include "facet/management/census.h"
#include "facet/parse/grammar.h"

namespace asterias::management {

enum class Call : int16_t {
#define ROWS_OF "facet/management/commands.def"
#define CALL_ID(number, id) id = (number),
#include "facet/all/commands.def"
};

// RabbitMQ's text for a connection that an operator closes without a reason.
inline constexpr std::string_view kUsualReason = "Closed via management plugin";

grammar::Table command_table();

// `words` are the command's arguments. Errors: InvalidArgument, with the complete error reply.
Result<Query> read_request(resp::CommandId command, std::span<const Bytes> words);

}  // namespace asterias::management
