// core/collection/evaluate_call.h: how the leader evaluates a TYPED_CALL (facet/all/commands.def).
// 1. The first value of the command is the encoded argument of the handler.
// 2. A store may have a static member refusal_of(argument), which returns an optional reply. It
//    refuses an argument before anything is read.
// 3. The handler returns a Reply, an answer, or a std::expected of an answer. The facet's function
//    reply_of() makes the reply for the error of an expected.
// 4. The store is finished after a write, unless the reply is an error.
#pragma once

#include "core/collection/facet_store.h"

namespace asterias::kv {

template <typename Answer>
Reply reply_for(Answer answer) {
    if constexpr (std::is_same_v<Answer, Reply>)
        return answer;
    else if constexpr (requires { answer.error(); })
        return answer ? reply_for(std::move(*answer)) : reply_of(answer.error());
    else
        return Reply::bulk(members::encode(answer));
}

template <typename Store, typename Argument, typename Answer>
Reply evaluate_call(Run& run, Answer (*handler)(Store&, Argument)) {
    auto argument = members::decode<std::remove_cvref_t<Argument>>(run.c.values[0]);
    if (!argument || run.keys.size() != 1) return Reply::error(kSyntaxError);
    if constexpr (requires { Store::refusal_of(*argument); })
        if (auto refusal = Store::refusal_of(*argument)) return std::move(*refusal);
    Store store(run);
    Reply reply = reply_for(handler(store, std::move(*argument)));
    if (reply.kind != Reply::Kind::Error && run.c.is_write()) store.finish();
    return reply;
}

}  // namespace asterias::kv
