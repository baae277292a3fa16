// core/dynamo/effects.h: what each Redis command does to a key. `asterias lab calm` judges programs
// by this table, and a keyspace of the mode `ap` refuses the writes that do not merge.
#pragma once

#include <cstdint>
#include <string_view>

namespace asterias::crdt {

enum class Effect : uint8_t {
    // Writes. Those of one kind commute, and so do Raises and Lowers.
    Adds,
    Removes,
    Raises,
    Lowers,
    Maximum,
    Minimum,
    Deletes,
    // Writes that do not commute.
    Overwrites,
    Orders,
    Decides,
    // No writes.
    Collects,
    ReadsValue,
    Negates,
    Transaction,
    None,
};

struct EffectRow {
    Effect effect;
    std::string_view commands, reason;
    bool merges = true;  // copies that ran such writes in any order can agree by a rule
};

// Null if no row lists the command, whose name is in lower case. Such a write is Effect::Decides.
const EffectRow* row_listing(std::string_view command);
const EffectRow& row_of(Effect effect);

}  // namespace asterias::crdt
