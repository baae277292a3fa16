// facet/all/translate.h: the words of a client become a Command, by the rows of commands.def.
// Error texts are those of Redis where Redis has one. Pure.
#pragma once

#include "facet/parse/request.h"

namespace asterias::kv {

// `spec` is what resolve_command() found for `request`, whose number of arguments is checked by
// then. Keys and values are slices of the request. The command's keyspace and client request are
// left for others to fill in. Commands without data answer Refused.
Translation translate(const resp::CommandSpec& spec, const resp::Request& request,
                      uint16_t database, const TranslateLimits& limits);

// The reply in the form that the command asks for. Show::Text is for the door to apply.
Reply presented(Reply reply, Show show);

}  // namespace asterias::kv
