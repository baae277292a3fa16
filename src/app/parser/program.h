// app/parser/program.h: builds the command line from its rows, and runs it.
#pragma once

#include <span>

#include "proto/cli/command.h"

namespace asterias::app {

// Describes one command, as listed in a cli.def file. README.md describes the fields.
struct CommandRow {
    const char* name;  // an underscore stands for a hyphen
    void (*declare)(cli::Command&) = nullptr;
    cli::Task task = {};
    int place = 0;  // the position within the task, from 1, or 0 to extend another row's command
    const char* help = nullptr;  // null if a row of app/admin creates the command
};

// Parses the arguments, runs the command that they name, and returns its exit code.
int run_program(std::span<const CommandRow> rows, const cli::Words& arguments);

// Adds the commands of app/admin. If a command already exists, adds the operations to it.
void declare_admin_commands(cli::Command& program);

}  // namespace asterias::app
