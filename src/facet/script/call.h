// facet/script/call.h: EVAL, EVALSHA and FCALL as they travel from a gateway to a leader.
//
// The keyspace `default` stores scripts and libraries, so its leader finds their text itself. For
// any other keyspace the gateway asks for the text, and attaches it to the command.
// Threading: pure functions.
#pragma once

#include <algorithm>

#include "facet/parse/request.h"
#include "facet/script/limits.def"

namespace asterias::kv {

inline constexpr std::string_view kScriptTooLong =
    "ERR the script or library is longer than 1048576 bytes (script-bytes-max)";
inline constexpr std::string_view kNoScript = "NOSCRIPT No matching script. Please use EVAL.";

// The values of such a command. Those that the script sees as ARGV follow them.
enum ScriptValue : uint8_t {
    kScriptTerms,     // the limits of the gateway; also the first value of a command that loads
    kScriptAttached,  // empty, or from attachment_of()
    kScriptName,      // the text, the digest, or the name of the function
    kScriptArguments,
};

enum class ScriptCall : int16_t {
#define ROWS_OF "facet/script/commands.def"
#define CALL_ID(number, id) id = (number),
#include "facet/all/commands.def"
};
// True if the command is a call from Eval, which is the first row, up to `last`.
inline bool is_script_call(const Command& command, ScriptCall last) {
    return command.op == Op::Call && command.number >= std::to_underlying(ScriptCall::Eval) &&
           command.number <= std::to_underlying(last);
}

// It runs a script or a function.
inline bool runs_script(const Command& command) {
    return is_script_call(command, ScriptCall::FCallRo);
}
// It has a row of this facet, or is a batch with such a command.
inline bool uses_scripts(const Command& command) {
    if (command.op == Op::Batch) return std::ranges::any_of(command.batch, uses_scripts);
    return is_script_call(command, ScriptCall::ScriptShow);
}

// Requires: runs_script(command).
enum class NamedBy : uint8_t { Text, Digest, Function };
inline NamedBy named_by(const CommandView& command) {
    return static_cast<NamedBy>((command.number - std::to_underlying(ScriptCall::Eval)) / 2);
}

// Fails a CHECK if the bytes are not terms. The result points into them.
TranslateLimits decode_terms(const Bytes& terms);

// The commands below are for the keyspace `default`. Each requires a translated `call`.

// Asks for the source of an EVALSHA or FCALL.
Command ask_for_source(const Command& call);
// The value kScriptAttached for the reply to that, which may be an error.
Bytes attachment_of(const Reply& source);
// Stores the script of an EVAL, as it would be stored by running in `default`.
Command remember_script(const Command& call);
inline constexpr int64_t kOnlyRemember = 1;  // number2 of such a SCRIPT LOAD

}  // namespace asterias::kv
