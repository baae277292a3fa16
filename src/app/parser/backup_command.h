// app/parser/backup_command.h: the command line of asterias backup and asterias restore.
#pragma once

#include "tool/backup/backup.h"

namespace CLI {
class App;
}

namespace asterias::app {

// `app` keeps pointers into `options`.
void declare_backups(CLI::App& app, BackupOptions& options);
// Returns the exit code.
int run_backups(const BackupOptions& options);

}  // namespace asterias::app
