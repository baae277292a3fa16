// app/parser/admin_options.h: declares the rows of app/admin to the parser.
#pragma once

#include "app/admin/invocation.h"

namespace CLI {
class App;
}

namespace asterias::app {

// The parser keeps pointers into `options`, and sets `options.operation` if it meets one of these
// commands. A row with the name of an existing command adds its operations to that command.
void declare_admin_commands(CLI::App& app, AdminOptions& options);

}  // namespace asterias::app
