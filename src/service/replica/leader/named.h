// service/replica/leader/named.h: the stored results of named requests (ASTERIAS.REQUEST and
// Idempotency-Key), which a leader writes with their commands and answers retries from.
#pragma once

#include "core/store/evaluation.h"

namespace asterias::replica {

// What the client heard before, if this or a later request of it is done. Errors: those of
// kv::decode_request_result().
Result<std::optional<kv::Reply>> answered_before(const kv::Command& command, const Bytes& stored);
// nullopt: this reply is not kept, since the same request may succeed later.
std::optional<kv::Write> result_to_store(const kv::Command& command, const kv::Reply& reply,
                                         const kv::Context& context);

}  // namespace asterias::replica
