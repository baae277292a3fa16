#include "facet/all/translate.h"

#include <algorithm>
#include <array>

#include "facet/lock/requests.h"
#include "facet/names/requests.h"
#include "facet/script/call.h"
#include "proto/resp/errors.h"

namespace asterias::kv {

#define PARSER(id, function) Translation function(const CommandWords& asked);
#include "facet/all/commands.def"

namespace {

bool has_longer(const std::vector<Bytes>& texts, size_t bytes_max) {
    return std::ranges::any_of(texts, [=](const Bytes& text) { return text.size() > bytes_max; });
}

Refused too_long(const std::string& what, errors::Kind kind, size_t bytes_max) {
    return {"ERR " + what + " is longer than " + what + "-bytes-max (" + std::to_string(bytes_max) +
                " bytes)",
            kind};
}

constexpr auto kParsers = [] {
    std::array<Translation (*)(const CommandWords&), resp::kCommandCount> parsers{};
    parsers.fill(as_call);
#define PARSER(id, function) parsers[static_cast<size_t>(resp::CommandId::id)] = &(function);
#include "facet/all/commands.def"
    return parsers;
}();

}  // namespace

Translation translate(const resp::CommandSpec& spec, const resp::Request& request,
                      uint16_t database, const TranslateLimits& limits) {
    Translation answer = kParsers[static_cast<size_t>(spec.id)]({spec, request, database, limits});
    if (auto* made = std::get_if<Translated>(&answer)) {
        // An administrator who visits an application can manage its functions, and flush its
        // scripts.
        if (spec.group == resp::CommandGroup::Scripting && is_application_database(database) &&
            (limits.application == 0 ? (spec.container == resp::CommandId::Function ||
                                        spec.id == resp::CommandId::ScriptFlush)
                                     : limits.databases > 1))
            made->command.flags |= kOwnScripts;
        if (has_longer(made->command.keys, limits.key_bytes_max))
            answer = too_long("key", errors::OverLimit, limits.key_bytes_max);
        else if (has_longer(made->command.values, limits.value_bytes_max))
            answer = too_long("value", errors::ValueTooLarge, limits.value_bytes_max);
    }
    return answer;
}

Reply presented(Reply reply, Show show) {
    using enum Reply::Kind;
    if (show == Show::Flag && (reply.kind == Ok || reply.kind == Nil))
        return Reply::number(reply.kind == Ok);
    if (show == Show::BusyKey && reply.kind == Nil) return Reply::error(resp::kBusyKey);
    if (show == Show::BusyOrWrong && reply.kind == Integer)
        return Reply::error(reply.integer ? resp::kBusyKey : resp::kWrongDump);
    if (show == Show::Seconds && reply.kind == Integer && reply.integer > 0)
        reply.integer = reply.integer / 1000 + (reply.integer % 1000 >= 500);
    if (show == Show::LeaseTime && reply.kind == Nil) return Reply::error(lock::kNoLease);
    if (show == Show::InstanceTime && reply.kind == Nil) return Reply::error(names::kNoInstance);
    if ((show == Show::LeaseTime || show == Show::InstanceTime) && !reply.items.empty())
        return Reply::number(reply.items[0].integer);
    if (show == Show::Map && reply.kind == Array) reply.kind = Map;
    return reply;
}

}  // namespace asterias::kv
