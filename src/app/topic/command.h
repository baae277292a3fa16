// app/topic/command.h: the command `asterias topic`, over the Redis port of any node: its
// operations, and what they share.
#pragma once

#include "app/cli/port_operation.h"
#include "wire/json/writer.h"

namespace asterias::app {

struct TopicSession {
    const PortOptions& options;
    const Caller& caller;
    RedisDoors& doors;
    RespClient client;
    RespClient::Command words;  // the request to send to the Redis port

    bool has(const char* argument) const { return options.given.contains(argument); }
    const std::string& text(const char* argument) const { return options.given.at(argument)[0]; }
    uint64_t number(const char* argument, uint64_t otherwise) const {
        return has(argument) ? std::stoull(text(argument)) : otherwise;
    }
    Replied ask(const RespClient::Command& command, Effect effect) {
        return checked(client.call(command), effect, caller);
    }
};

// Converts a map reply, including its nested maps, to JSON.
json::Object topic_object_in(const resp::Value& map);

// `position` is the value of --from, --since or --last.
int read_records(TopicSession& session, const std::string& position);
int append_records(TopicSession& session);

}  // namespace asterias::app
