// edge/http/members.h: turns an HTTP request into the words of a command of a command table.
// Threading: a pure function.
#pragma once

#include "edge/http/route.h"
#include "facet/parse/grammar.h"

namespace asterias::edge_http {

// A write has its named arguments in a JSON object in the body. A read has them in the query
// string, and so does a command that takes the whole body as its value. Errors: InvalidArgument.
Result<resp::Request> words_of(const grammar::Command& command, const Request& request);

}  // namespace asterias::edge_http
