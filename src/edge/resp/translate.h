// edge/resp/translate.h: kv::Replies as RESP.
#pragma once

#include "facet/all/translate.h"
#include "proto/resp/reply.h"

namespace asterias::edge_resp {

using kv::Refused;
using kv::Show;
using kv::translate;
using kv::Translated;
using kv::TranslateLimits;

// Appends the whole reply, in the protocol version of `out`.
void write_reply(resp::ReplyWriter& out, const kv::Reply& reply, Show show);

}  // namespace asterias::edge_resp
