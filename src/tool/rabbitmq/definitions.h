// tool/rabbitmq/definitions.h: RabbitMQ's export of definitions, as commands of the Redis port.
// Threading: a pure function.
#pragma once

#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"

namespace asterias::app {

struct BrokerEntry {
    std::string kind;  // "vhost", "exchange", "queue", "binding", "user", "policy" and so on
    std::string vhost, name;
    std::vector<std::string> command{};
    std::string reason{};  // why it is not imported; then it has no command
};

// The entries in an order in which each follows those that it depends on. The export of a single
// virtual host goes to `vhost`, or if that is empty, to the one that the file names, or to "/".
// Errors: InvalidArgument.
Result<std::vector<BrokerEntry>> read_definitions(const Bytes& text, const std::string& vhost);

}  // namespace asterias::app
