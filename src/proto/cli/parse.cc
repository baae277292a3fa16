#include "proto/cli/parse.h"

#include <CLI/CLI.hpp>

#include "base/text.h"

namespace asterias::cli {
namespace {

CLI::Option* add_to(CLI::App& app, const Option& option) {
    const std::string names = join_text(option.names, ",");
    const auto add = [&]<typename T>(T* variable) {
        if constexpr (std::is_same_v<T, bool>)
            return app.add_flag(names, *variable, option.help);
        else
            return app.add_option(names, *variable, option.help);
    };
    return std::visit(add, option.variable);
}

void declare(CLI::App& app, const Option& option) {
    CLI::Option* added = add_to(app, option);
    added->type_name(option.type_name + option.labels)->default_str(option.default_text);
    added->required(option.is_required)->delimiter(option.delimiter);
    if (!option.group_name.empty()) added->group(option.group_name);
    if (option.word_count)
        added->expected(option.word_count->first, option.word_count->second);
    else if (option.is_list() && !option.is_positional())
        added->allow_extra_args(false);
    // CLI11 runs transformations in reverse order of addition.
    for (auto check = option.checks.rbegin(); check != option.checks.rend(); ++check)
        added->transform(CLI::Validator(*check, ""));
}

void declare(CLI::App& app, const Command& command) {
    if (!command.footer.empty()) app.footer(command.footer);
    app.require_subcommand(!command.run && !command.commands.empty(), 1);
    for (const Option& option : command.options)
        if (option.names[0] == "--version" && !command.parent)
            app.set_version_flag("--version", std::string())->description(option.help);
        else if (option.names[0] != "--help")  // CLI11 adds --help itself
            declare(app, option);
    for (const Option& option : command.options) {
        for (const std::string& other : option.needed)
            app.get_option(option.names[0])->needs(app.get_option(other));
        for (const std::string& other : option.excluded)
            app.get_option(option.names[0])->excludes(app.get_option(other));
    }
    for (const Command& below : command.commands)
        declare(*app.add_subcommand(below.name, below.help), below);
}

void report_given(const CLI::App& app, Command& command) {
    for (Option& option : command.options) {
        option.is_given = app.count(option.names[0]) > 0;
        if (!option.is_given || !option.on_value) continue;
        for (const std::string& value : option.values())
            if (!option.is_flag() || value == "true") option.on_value(value);
    }
    for (const CLI::App* below : app.get_subcommands())
        report_given(*below, *command.find(below->get_name()));
}

}  // namespace

Parsed parse(Command& program, const Words& words) {
    using enum Parsed::Outcome;
    CLI::App app(program.help, program.name);
    declare(app, program);
    Parsed parsed{.command = &program};
    try {
        app.parse(Words(words.rbegin(), words.rend()));
        report_given(app, program);
    } catch (const CLI::CallForHelp&) {
        parsed = {Help, &program, app.help()};
    } catch (const CLI::CallForVersion&) {
        parsed.outcome = Version;
    } catch (const CLI::ParseError& error) {
        parsed = {Mistake, &program, error.what()};
    }
    const CLI::App* at = &app;
    while ((parsed.outcome == Run || at->remaining().empty()) && !at->get_subcommands().empty()) {
        at = at->get_subcommands().front();
        parsed.command = parsed.command->find(at->get_name());
    }
    if (!at->remaining().empty()) parsed.unexpected = at->remaining().front();
    return parsed;
}

}  // namespace asterias::cli
