// client/files/link.h: a connection for long transfers, which outlives nodes and leaders.
// Threading: one thread.
#pragma once

#include <optional>
#include <vector>

#include "client/access.h"

namespace asterias::app {

class RetryingLink {
public:
    explicit RetryingLink(RedisDoors doors) : doors_(std::move(doors)) {}

    // Sends the command until a node gives a final answer, for up to 30 s. An error reply
    // becomes an error with the codes of files.h.
    // Requires: the command does no harm if it runs twice, or the caller looks at was_repeated().
    Result<resp::Value> ask(RespClient::Command command);
    // The same for commands that are sent together. All are sent again if one of them must be.
    Result<std::vector<resp::Value>> ask_all(const std::vector<RespClient::Command>& commands);
    // True if an earlier attempt of the last call may have taken effect.
    bool was_repeated() const { return was_repeated_; }
    const RedisDoors& doors() const { return doors_; }

private:
    Result<std::vector<resp::Value>> attempt(const std::vector<RespClient::Command>& commands);

    RedisDoors doors_;
    std::optional<RespClient> client_;
    bool was_repeated_ = false;
};

}  // namespace asterias::app
