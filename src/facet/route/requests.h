// facet/route/requests.h: the words of the commands in commands.def, as data.
// Errors: InvalidArgument, with a whole error reply.
#pragma once

#include <span>

#include "facet/parse/grammar.h"
#include "facet/route/limits.def"
#include "facet/route/rules.h"
#include "proto/http/request.h"

namespace asterias::route {

enum class Call : int16_t {
#define ROWS_OF "facet/route/commands.def"
#define CALL_ID(number, id) id = (number),
#include "facet/all/commands.def"
};

// The arguments and options of the commands.
grammar::Table command_table();

struct ServiceCall {
    std::string service, method, target;
    http::Pairs headers{};
    Bytes body{};
    std::optional<Duration> timeout{};
    bool is_once = false;  // it is not sent again once an instance may have it
};
// `words` are those behind the name of the command.
Result<ServiceCall> read_call(std::span<const Bytes> words);

// The words of PROXY.SET, PROXY.DELETE and PROXY.LIST.
struct RuleRequest {
    Kind kind{};
    std::string name{};  // of PROXY.LIST: the one behind which it begins
    std::string text{};  // of PROXY.SET, without white space
    size_t count = kListedMax;
};
Result<RuleRequest> read_request(Call call, std::span<const Bytes> words);

}  // namespace asterias::route
