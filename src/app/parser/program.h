// app/parser/program.h: the whole command line.
#pragma once

#include <span>

#include "proto/cli/command.h"

namespace asterias::app {

// A row of a cli.def. README.md describes the rows.
struct CommandRow {
    const char* name;  // with _ for -
    void (*declare)(cli::Command&) = nullptr;
    cli::Task task = {};
    int place = 0;  // within the task, from 1; a row with 0 adds to the command of another row
    const char* help = nullptr;  // null if a row of app/admin creates the command
};

// Parses the arguments, runs the command that they name, and returns its exit code.
int run_program(std::span<const CommandRow> rows, const cli::Words& arguments);

// Adds the rows of app/admin. A row with the name of an existing command adds its operations to it.
void declare_admin_commands(cli::Command& program);

}  // namespace asterias::app
