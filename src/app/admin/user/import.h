// app/admin/user/import.h: the command line's part of asterias user import. Threading: one thread.
#pragma once

#include "app/admin/invocation.h"

namespace asterias::app {

// Reads the files, and sends a large one in several requests. Returns the exit code.
int run_user_import(Invocation& call);

}  // namespace asterias::app
