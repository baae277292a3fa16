// app/admin/table.h: all operator commands. Threading: immutable.
#pragma once

#include "app/admin/command.h"

namespace asterias::app {

// In the order of `asterias --help`.
const std::vector<AdminCommand>& admin_commands();

}  // namespace asterias::app
