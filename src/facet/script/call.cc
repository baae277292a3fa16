#include "facet/script/call.h"

#include <array>

#include "base/ascii.h"
#include "base/check.h"
#include "facet/lua/interpreter.h"
#include "facet/parse/use.h"
#include "facet/rights/check.h"
#include "facet/script/use.h"

namespace asterias::kv {
namespace {

Bytes in_lower_case(const Bytes& name) {
    uint8_t has_capital = 0;  // without an early exit, the compiler checks many bytes at once
    for (const uint8_t byte : name.span())
        has_capital |= static_cast<uint8_t>(byte - 'A') < 26;
    return has_capital ? Bytes::copy(lower_case(name.view())) : name;
}

Bytes terms_of(const TranslateLimits& limits) {
    wire::Writer out(24);
    out.varint(limits.key_bytes_max).varint(limits.value_bytes_max).u16(limits.databases);
    return out.u32(limits.script_timeout_ms).u8(limits.reads_only).raw(limits.rights).take();
}

bool may_run_writing_scripts(const TranslateLimits& limits) {
    if (limits.reads_only) return false;
    if (limits.rights.empty()) return true;
    const users::ScriptRights sent = users::decode_script_rights(Bytes::copy(limits.rights));
    const users::Rights rules(sent.selectors, rights::vocabulary());
    using enum resp::CommandId;
    return std::ranges::any_of(std::array{Eval, EvalSha, FCall}, [&rules](resp::CommandId id) {
        return rules.runs(std::to_underlying(id));
    });
}

Command command_of_row(resp::CommandId id, std::vector<Bytes> values, uint16_t scope = 0) {
    return {.op = Op::Call,
            .flags = scope ? kOwnScripts : uint16_t{0},
            .database = scope,
            .number = resp::command_spec(id).call,
            .values = std::move(values)};
}

}  // namespace

TranslateLimits decode_terms(const Bytes& terms) {
    wire::Reader in(terms);
    const TranslateLimits limits{std::min<size_t>(in.varint(), kEffectsBytesMax),
                                 std::min<size_t>(in.varint(), kValueBytesMax),
                                 in.u16(),
                                 in.u32(),
                                 in.u8() != 0,
                                 terms.view().substr(in.position())};
    CHECK(in.ok(), "a gateway sends its limits with a script");
    return limits;
}

Translation parse_script_call(const CommandWords& asked) {
    auto found = resp::key_positions(asked.spec, asked.words);
    if (auto* refused = std::get_if<resp::CommandRefused>(&found))
        return Refused{std::move(refused->text)};
    constexpr size_t kFirstKey = 3;
    const size_t keys = std::get<std::vector<size_t>>(found).size();
    Translated made = asked.on_keys(Op::Call, kFirstKey, keys);
    Command& command = made.command;
    // The form that only reads has the next number.
    command.number = asked.spec.call + (asked.limits.reads_only && asked.spec.flags & resp::kWrite);
    if (asked.words[1].size() > kScriptBytesMax) return Refused{std::string(kScriptTooLong)};
    command.values.reserve(asked.words.size() - keys);
    command.values.push_back(terms_of(asked.limits));
    command.values.emplace_back();
    const bool has_text = named_by(command) == NamedBy::Text;
    command.values.push_back(has_text ? asked.words[1] : in_lower_case(asked.words[1]));
    for (const Bytes& argument : asked.words.arguments().subspan(kFirstKey + keys))
        command.values.push_back(argument);
    return made;
}

Translation parse_load(const CommandWords& asked) {
    Translation made = as_call(asked);
    std::get<Translated>(made).command.values[kScriptTerms] = terms_of(asked.limits);
    return made;
}

// Unlike in Redis, this also ends a script that has written. So it is only for users who may write.
Translation parse_kill(const CommandWords& asked) {
    if (may_run_writing_scripts(asked.limits)) return as_call(asked);
    return Refused{"UNKILLABLE this user may not run EVAL or FCALL, and so may not end a script"};
}

Command ask_for_source(const Command& call) {
    using enum resp::CommandId;
    return command_of_row(named_by(call) == NamedBy::Function ? FunctionShow : ScriptShow,
                          {Bytes::literal("show"), call.values[kScriptName]}, script_scope(call));
}

Bytes attachment_of(const Reply& source) {
    wire::Writer out(source.content_bytes());
    encode(out, source);
    return out.take();
}

Command remember_script(const Command& call) {
    Command load =
        command_of_row(resp::CommandId::ScriptLoad,
                       {call.values[kScriptTerms], call.values[kScriptName]}, script_scope(call));
    load.number2 = kOnlyRemember;
    return load;
}

Command ask_for_script_use() {
    Command question = command_of_row(resp::CommandId::FunctionStats, {Bytes::literal("stats")});
    question.number2 = kAskForUse;
    return question;
}

}  // namespace asterias::kv
