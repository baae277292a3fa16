// edge/http/members.h: turns an HTTP request into the words of a command of a command table.
// Threading: a pure function.
#pragma once

#include "edge/http/route.h"
#include "facet/parse/grammar.h"

namespace asterias::edge_http {

// The named arguments of a change are a JSON object in the body. They stand in the query for a
// read, and for a command that takes the body itself.
// Errors: InvalidArgument, with the name of the member.
Result<resp::Request> words_of(const grammar::Command& command, const Request& request);

}  // namespace asterias::edge_http
