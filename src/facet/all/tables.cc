#include "facet/all/tables.h"

#include "proto/resp/command_syntax.h"

// clang-format off
#define COMMAND_TABLE(space) namespace asterias::space { grammar::Table command_table(); }
#include "facet/all/commands.def"
// clang-format on

namespace asterias::kv {

std::vector<grammar::Table> command_tables() {
    return {
#define COMMAND_TABLE(space) asterias::space::command_table(),
#include "facet/all/commands.def"
    };
}

std::string syntax_of(resp::CommandId id) {
    for (const grammar::Table table : command_tables())
        for (const grammar::Command& command : table)
            if (command.id == id) return command.syntax();
    return resp::syntax_text(id);
}

}  // namespace asterias::kv
