#include "facet/parse/request.h"

namespace asterias::kv {

Translated CommandWords::on_keys(Op op, size_t first, size_t count) const {
    Translated made{{.op = op, .database = database}};
    made.command.keys.reserve(count);
    for (size_t i = first; i < first + count; ++i)
        made.command.keys.push_back(words[i]);
    return made;
}

void set_expiry(Command& command, const resp::Expiry& expiry, Verb verb) {
    using Kind = resp::Expiry::Kind;
    if (expiry.kind == Kind::Keep) command.flags |= flag::kKeepTtl;
    if (expiry.kind == Kind::Persist) command.flags |= flag::kPersist;
    if (expiry.kind == Kind::After) command.flags |= flag::kExpire | flag::kRelative;
    if (expiry.kind == Kind::At) command.flags |= flag::kExpire;
    command.number = expiry.milliseconds;
    command.number2 = static_cast<int64_t>(verb);
}

}  // namespace asterias::kv
