// edge/resp/write.h: kv::Replies as RESP.
#pragma once

#include "facet/all/translate.h"
#include "proto/resp/reply.h"

namespace asterias::edge_resp {

// Appends the whole reply, in the protocol version of `out`.
void write_reply(resp::ReplyWriter& out, const kv::Reply& reply, kv::Show show);

}  // namespace asterias::edge_resp
