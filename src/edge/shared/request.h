// edge/shared/request.h: requests that are kept to run later, and helpers for arguments and
// replies.
#pragma once

#include <optional>
#include <string>

#include "core/store/command.h"
#include "edge/shared/guard.h"
#include "proto/resp/arguments.h"
#include "proto/resp/command_table.h"

namespace asterias::edge {

struct Queued {
    const resp::CommandSpec* spec;
    resp::Request request;
    std::optional<Guard::Verdict> verdict{};  // of the password in it, when EXEC runs it
    std::optional<kv::Reply> answer{};        // if it asks all subscribers, or all shards

    size_t bytes() const { return sizeof(Queued) + request.bytes(); }
};

// A copy that holds no read buffer that is much larger than itself.
inline resp::Request compacted(const resp::Request& request) {
    resp::Request copy;
    for (const Bytes& argument : request)
        copy.push_back(argument.compact());
    return copy;
}

inline bool is(const Bytes& argument, std::string_view word) {
    return resp::equals_ignoring_case(word, argument.view());
}

inline std::string wrong_form(const resp::Request& request, std::string_view container) {
    return "ERR unknown subcommand or wrong number of arguments for '" +
           request[1].str().substr(0, 128) + "'. Try " + std::string(container) + " HELP.";
}

// Replies with a copy of the text.
inline kv::Reply bulk_of(std::string_view text) { return kv::Reply::bulk(Bytes::copy(text)); }
inline kv::Reply error_of(std::string_view text) {
    return {kv::Reply::Kind::Error, 0, Bytes::copy(text), {}};
}
inline kv::Reply count_of(uint64_t count) { return kv::Reply::number(static_cast<int64_t>(count)); }
inline kv::Reply list_of(std::vector<kv::Reply> items,
                         kv::Reply::Kind kind = kv::Reply::Kind::Array) {
    return {kind, 0, {}, std::move(items)};
}

}  // namespace asterias::edge
