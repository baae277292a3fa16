// facet/all/tables.h: the command tables of all features. Threading: pure functions.
#pragma once

#include "facet/parse/grammar.h"

namespace asterias::kv {

std::vector<grammar::Table> command_tables();

// Returns a command's syntax, from its feature's command table or else from its CommandSpec.
std::string syntax_of(resp::CommandId id);

}  // namespace asterias::kv
