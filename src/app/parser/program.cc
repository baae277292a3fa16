#include "app/parser/program.h"

#include <algorithm>
#include <cstdio>
#include <map>

#include <climits>

#include "app/parser/help.h"
#include "base/check.h"
#include "client/console/version.h"
#include "proto/cli/command.h"

namespace asterias::app {
namespace {

std::string name_in(const CommandRow& row) {
    std::string name = row.name;
    std::ranges::replace(name, '_', '-');
    return name;
}

void declare_rows(cli::Command& program, std::span<const CommandRow> rows) {
    for (const CommandRow& row : rows)
        if (row.help) row.declare(program.add(name_in(row), row.help));
    declare_admin_commands(program);
    std::map<std::string, int> places;
    for (const CommandRow& row : rows) {
        cli::Command* command = program.find(name_in(row));
        CHECK(command, "each row of a cli.def names a command that exists");
        if (row.place == 0) {
            row.declare(*command);
            continue;
        }
        command->task = row.task;
        places[command->name] = row.place;
    }
    const auto order = [&](const cli::Command& command) {
        return std::pair(command.task, places.try_emplace(command.name, INT_MAX).first->second);
    };
    program.commands.sort([&](const auto& a, const auto& b) { return order(a) < order(b); });
}

}  // namespace

int run_program(std::span<const CommandRow> rows, const cli::Words& arguments) {
    cli::Command program("asterias", kWhatItIs);
    program.option<bool>("--version", "Display program version information and exit");
    program.footer = exit_codes_text();
    program.run = [&] {
        std::fputs(("A subcommand is required.\n\n" + overview(program)).c_str(), stderr);
        return kUsage;
    };
    declare_rows(program, rows);
    const cli::Command* named = arguments.empty() ? nullptr : program.find(arguments[0]);
    if (named && named->run_unparsed)
        return named->run_unparsed({arguments.begin() + 1, arguments.end()});
    const cli::Words words = with_declared_names(program, arguments);
    const cli::Parsed parsed = cli::parse(program, words);
    if (parsed.outcome != cli::Parsed::Outcome::Run) return answer_unparsed(parsed, words);
    return (parsed.command->run ? parsed.command : &program)->run();
}

}  // namespace asterias::app
