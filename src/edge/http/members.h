// edge/http/members.h: routes that give names to the arguments of one command. The arguments stand
// in the query or in a JSON object, and a table turns them into the words of the command.
// Errors: InvalidArgument, with the name of the member. Threading: pure functions.
#pragma once

#include <span>

#include "edge/http/route.h"
#include "edge/shared/call.h"
#include "wire/json/json.h"

namespace asterias::edge_http {

struct Member {
    enum class Form : uint8_t {
        Required,
        List,  // required: one value, or an array of values
        Body,  // no member, but the bytes of the request's body
        Option,
        Flag,
        Pairs,  // the keyword, a name and a value for each member of an object
        Table,  // the keyword, and an object as JSON text
    };
    // The commands that take it, each between blanks. "list" stands for every "FAMILY.list".
    std::string_view operations;
    std::string_view name;
    Form form;
    std::string_view keyword{};
};

json::Value members_in_query(const Request& request);
Result<json::Value> members_in_body(const Request& request);

// The words of the command `operation`, such as "queue.put", in the order of the table.
Result<resp::Request> words_of(std::span<const Member> table, const std::string& operation,
                               const json::Value& given, const Bytes& body = {});

}  // namespace asterias::edge_http
