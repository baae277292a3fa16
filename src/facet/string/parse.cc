// The commands on strings, parsed into operations at the gateway. A relative expiry stays relative
// until the leader evaluates it.
#include <limits>
#include <utility>

#include "facet/parse/request.h"
#include "proto/resp/errors.h"

namespace asterias::kv {
namespace {

Translated with_value(const CommandWords& asked, Op op, size_t at, uint16_t flags = 0) {
    Translated made = asked.on_key(op);
    made.command.flags = flags;
    made.command.values.assign(1, asked.words[at]);
    return made;
}

Translation increment(const CommandWords& asked, int64_t sign) {
    int64_t by = 1;
    if (asked.words.size() > 2) {
        auto parsed = resp::integer_argument(asked.words[2]);
        if (auto refused = refusal(parsed)) return *refused;
        by = std::get<int64_t>(parsed);
        if (sign < 0 && by == std::numeric_limits<int64_t>::min())
            return Refused{std::string(resp::kDecrementOverflow)};
    }
    return asked.on_key_with(Op::IncrBy, asked.words.size(), sign * by);
}

enum class StringCall : int16_t {
#define ROWS_OF "facet/string/commands.def"
#define CALL_ID(number, id) id = (number),
#include "facet/all/commands.def"
};

void take_options(Command& command, const resp::SetOptions& options) {
    using Condition = resp::SetOptions::Condition;
    if (options.condition == Condition::IfAbsent) command.flags |= flag::kNx;
    if (options.condition == Condition::IfPresent) command.flags |= flag::kXx;
    if (options.get) command.flags |= flag::kGet;
    set_expiry(command, options.expiry);
}

// A call keeps the flags of a SET. Its number names its row, so the time becomes its last value.
void turn_into_call(Command& command, StringCall call) {
    command.values.push_back(Bytes::copy(std::to_string(command.number)));
    command.op = Op::Call;
    command.number = std::to_underlying(call);
}

}  // namespace

Translation parse_get(const CommandWords& asked) { return asked.on_key_with(Op::Get, 2); }
Translation parse_get_del(const CommandWords& asked) { return asked.on_key(Op::GetDel); }
Translation parse_str_len(const CommandWords& asked) { return asked.on_key(Op::StrLen); }
Translation parse_append(const CommandWords& asked) { return with_value(asked, Op::Append, 2); }
Translation parse_incr(const CommandWords& asked) { return increment(asked, 1); }
Translation parse_decr(const CommandWords& asked) { return increment(asked, -1); }
Translation parse_incr_by_float(const CommandWords& asked) {
    return with_value(asked, Op::IncrByFloat, 2);
}
Translation parse_get_set(const CommandWords& asked) {
    return with_value(asked, Op::Set, 2, flag::kGet);
}
Translation parse_mget(const CommandWords& asked) {
    return asked.on_keys(Op::MGet, 1, asked.words.size() - 1);
}

Translation parse_set(const CommandWords& asked) {
    if (asked.words.size() == 3) return asked.on_key_with(Op::Set, 2);
    auto parsed = resp::parse_set_options(asked.words);
    if (auto refused = refusal(parsed)) return *refused;
    const auto& options = std::get<resp::SetOptions>(parsed);
    Translated made = with_value(asked, Op::Set, 2);
    take_options(made.command, options);
    if (!options.comparison_at) return made;
    made.command.values.push_back(asked.words[options.comparison_at]);
    made.command.values.push_back(asked.words[options.comparison_at + 1]);
    turn_into_call(made.command, StringCall::SetIf);
    return made;
}

Translation parse_msetex(const CommandWords& asked) {
    auto found = resp::key_positions(asked.spec, asked.words);
    if (auto* refused = std::get_if<resp::CommandRefused>(&found))
        return Refused{std::move(refused->text)};
    const auto& keys = std::get<std::vector<size_t>>(found);
    auto parsed = resp::parse_msetex_options(asked.words, keys.back() + 2);
    if (auto refused = refusal(parsed)) return *refused;
    Command command{.database = asked.database};
    for (const size_t at : keys) {
        command.keys.push_back(asked.words[at]);
        command.values.push_back(asked.words[at + 1]);
    }
    take_options(command, std::get<resp::SetOptions>(parsed));
    turn_into_call(command, StringCall::MSetEx);
    return Translated{std::move(command)};
}

Translation parse_set_nx(const CommandWords& asked) {
    Translated made = with_value(asked, Op::Set, 2, flag::kNx);
    made.show = Show::Flag;
    return made;
}

Translation parse_set_ex(const CommandWords& asked) {
    const bool seconds = asked.spec.id == resp::CommandId::SetEx;
    auto parsed = resp::setex_argument(asked.words[2], asked.spec.name, seconds);
    if (auto refused = refusal(parsed)) return *refused;
    Translated made = with_value(asked, Op::Set, 3);
    set_expiry(made.command, std::get<resp::Expiry>(parsed), seconds ? Verb::SetEx : Verb::PSetEx);
    return made;
}

Translation parse_get_ex(const CommandWords& asked) {
    auto parsed = resp::parse_getex_options(asked.words);
    if (auto refused = refusal(parsed)) return *refused;
    Translated made = asked.on_key(asked.words.size() == 2 ? Op::Get : Op::GetEx);
    set_expiry(made.command, std::get<resp::Expiry>(parsed), Verb::GetEx);
    return made;
}

Translation parse_set_range(const CommandWords& asked) {
    auto offset = resp::integer_argument(asked.words[2]);
    if (auto refused = refusal(offset)) return *refused;
    if (std::get<int64_t>(offset) < 0) return Refused{"ERR offset is out of range"};
    Translated made = with_value(asked, Op::SetRange, 3);
    made.command.number = std::get<int64_t>(offset);
    return made;
}

Translation parse_get_range(const CommandWords& asked) {
    auto first = resp::integer_argument(asked.words[2]);
    if (auto refused = refusal(first)) return *refused;
    auto last = resp::integer_argument(asked.words[3]);
    if (auto refused = refusal(last)) return *refused;
    Translated made = asked.on_key(Op::GetRange);
    made.command.number = std::get<int64_t>(first);
    made.command.number2 = std::get<int64_t>(last);
    return made;
}

Translation parse_mset(const CommandWords& asked) {
    if (asked.words.size() % 2 == 0) return Refused{resp::wrong_arity(asked.spec)};
    Command command{.op = asked.spec.id == resp::CommandId::MSet ? Op::MSet : Op::MSetNx,
                    .database = asked.database};
    command.keys.reserve(asked.words.size() / 2);
    command.values.reserve(asked.words.size() / 2);
    for (size_t i = 1; i < asked.words.size(); i += 2) {
        command.keys.push_back(asked.words[i]);
        command.values.push_back(asked.words[i + 1]);
    }
    return Translated{std::move(command)};
}

Translation parse_lcs(const CommandWords& asked) {
    auto parsed = resp::parse_lcs_options(asked.words);
    if (auto refused = refusal(parsed)) return *refused;
    const auto& options = std::get<resp::LcsOptions>(parsed);
    Translated made = asked.on_keys(Op::Lcs, 1, 2);
    if (options.length) made.command.flags |= flag::kLength;
    if (options.indexes) made.command.flags |= flag::kIndexes;
    if (options.match_lengths) made.command.flags |= flag::kMatchLengths;
    made.command.number = options.shortest;
    if (options.indexes) made.show = Show::Map;
    return made;
}

}  // namespace asterias::kv
