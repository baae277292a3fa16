// facet/all/tables.h: the command tables of all features. Threading: pure functions.
#pragma once

#include "facet/parse/grammar.h"

namespace asterias::kv {

std::vector<grammar::Table> command_tables();

// The syntax of any command, from its table or else from its row.
std::string syntax_of(resp::CommandId id);

}  // namespace asterias::kv
