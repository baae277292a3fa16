// app/admin/all/table.h: all operator commands. Threading: immutable.
#pragma once

#include "app/admin/command.h"

namespace asterias::app {

// Returns the commands in the order of `asterias --help`.
const std::vector<AdminCommand>& admin_commands();
// Returns the OpenAPI Path Items of all commands, by path.
std::map<std::string, std::string> admin_openapi_paths();

}  // namespace asterias::app
