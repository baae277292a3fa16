// facet/script/call.h: EVAL, EVALSHA and FCALL as they travel from a gateway to a leader.
//
// The keyspace `default` stores scripts and libraries, so its leader finds their text itself. For
// any other keyspace the gateway asks for the text, and attaches it to the command.
// Threading: pure functions.
#pragma once

#include <algorithm>

#include "base/databases.h"
#include "base/time.h"
#include "facet/parse/request.h"
#include "facet/script/limits.def"

namespace asterias::kv {

inline constexpr std::string_view kScriptTooLong =
    "ERR the script or library is longer than 1048576 bytes (script-bytes-max)";
inline constexpr std::string_view kNoScript = "NOSCRIPT No matching script. Please use EVAL.";
inline constexpr std::string_view kNotBusy = "NOTBUSY No scripts in execution right now.";
inline constexpr std::string_view kKilled =
    "ERR Script killed by user with SCRIPT KILL or FUNCTION KILL; nothing was done";
// The time that a script's command has for its commit and its reply, after the script has ended.
inline constexpr Duration kAfterScriptMost = seconds(5);

// The indexes into the values of a script command. The script's ARGV starts at kScriptArguments.
enum ScriptValue : uint8_t {
    kScriptTerms,     // the gateway's limits; commands that load scripts also start with them
    kScriptAttached,  // empty, or the result of attachment_of()
    kScriptName,      // the text, the digest, or the name of the function
    kScriptArguments,
};

enum class ScriptCall : int16_t {
#define ROWS_OF "facet/script/commands.def"
#define CALL_ID(number, id) id = (number),
#include "facet/all/commands.def"
};
// Returns true if the command is one of the script calls from Eval (the first) through `last`.
inline bool is_script_call(const Command& command, ScriptCall last) {
    return command.op == Op::Call && command.number >= std::to_underlying(ScriptCall::Eval) &&
           command.number <= std::to_underlying(last);
}

inline bool runs_script(const Command& command) {
    return is_script_call(command, ScriptCall::FCallRo);
}
// Returns true for any script or function command, and for a batch that contains one.
inline bool uses_scripts(const Command& command) {
    if (command.op == Op::Batch) return std::ranges::any_of(command.batch, uses_scripts);
    return is_script_call(command, ScriptCall::ScriptShow);
}

// Returns true for SCRIPT KILL and FUNCTION KILL.
inline bool kills_script(const Command& command) {
    return command.op == Op::Call &&
           (command.number == std::to_underlying(ScriptCall::ScriptKill) ||
            command.number == std::to_underlying(ScriptCall::FunctionKill));
}

// With this flag, a command uses the scripts and functions of the block of its database.
inline constexpr uint16_t kOwnScripts = 32768;
// Returns that block, or 0 for the scripts and functions that all other users share.
inline uint16_t script_scope(const Command& command) {
    for (const Command& part : command.batch)
        if (uses_scripts(part)) return script_scope(part);
    return command.flags & kOwnScripts ? block_of(command.database) : uint16_t{0};
}

// How a command identifies its script. named_by() requires runs_script(command).
enum class NamedBy : uint8_t { Text, Digest, Function };
inline NamedBy named_by(const CommandView& command) {
    return static_cast<NamedBy>((command.number - std::to_underlying(ScriptCall::Eval)) / 2);
}

// Decodes the value kScriptTerms, and fails a CHECK on bad input. The result points into `terms`.
TranslateLimits decode_terms(const Bytes& terms);

// The commands built below go to the keyspace `default`. `call` must already be translated.

// Builds the command that fetches the source code for an EVALSHA or FCALL.
Command ask_for_source(const Command& call);
// Converts the reply to ask_for_source(), which may be an error, into the value kScriptAttached.
Bytes attachment_of(const Reply& source);
// Builds the command that stores the script of an EVAL, as if the EVAL had run in `default`.
Command remember_script(const Command& call);
inline constexpr int64_t kOnlyRemember = 1;  // remember_script() sets Command::number2 to this

}  // namespace asterias::kv
