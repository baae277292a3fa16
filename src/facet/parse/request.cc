#include "facet/parse/request.h"

namespace asterias::kv {

Translation CommandWords::on_key_with(Op op, size_t first_value, int64_t number) const {
    Translation made(std::in_place_type<Translated>);
    Command& command = std::get<Translated>(made).command;
    command.op = op;
    command.database = database;
    command.number = number;
    command.keys = std::vector(words.begin() + 1, words.begin() + 2);
    if (first_value < words.size())
        command.values = std::vector(words.begin() + first_value, words.end());
    return made;
}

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

Translation as_call(const CommandWords& asked) {
    const resp::CommandSpec& spec = asked.spec;
    if (!spec.call)
        return Refused{"ERR '" + std::string(spec.name) +
                       "' is not a command on keys, and cannot be used here"};
    const bool has_one_key = spec.first_key == 1 && spec.last_key == 1 && !spec.count_at &&
                             !(spec.flags & resp::kMovableKeys) && asked.words.size() > 1;
    if (has_one_key) return asked.on_key_with(Op::Call, 2, spec.call);
    auto found = resp::key_positions(spec, asked.words);
    if (auto* refused = std::get_if<resp::CommandRefused>(&found))
        return Refused{std::move(refused->text)};
    const auto& keys = std::get<std::vector<size_t>>(found);
    Command command{.op = Op::Call, .database = asked.database, .number = spec.call};
    auto next_key = keys.begin();
    for (size_t i = 1; i < asked.words.size(); ++i) {
        if (next_key != keys.end() && *next_key == i) {
            command.keys.push_back(asked.words[i]);
            ++next_key;
        } else if (i != static_cast<size_t>(spec.count_at)) {
            command.values.push_back(asked.words[i]);
        }
    }
    return Translated{std::move(command)};
}

}  // namespace asterias::kv
