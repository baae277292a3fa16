#include "app/parser/program.h"

#include <algorithm>
#include <cstdio>
#include <map>

#include <climits>

#include "app/admin/all/table.h"
#include "app/admin/invocation.h"
#include "app/parser/help.h"
#include "base/ascii.h"
#include "base/check.h"
#include "client/console/version.h"
#include "client/options.h"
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

// Turns the rows of app/admin into commands of the command line.

std::string check_node_number(const std::string& text) {
    if (text.size() <= 5 && to_number<uint16_t>(text).value_or(0) > 0) return "";
    return "takes the number of a node, from 1 to 65535 (asterias status lists them), not '" +
           text + "'" +
           (text.contains(':') ? "; use --node-address to choose the node to ask" : "");
}

void declare_parameter(cli::Command& command, const Parameter& parameter, Arguments& arguments) {
    using Type = Parameter::Type;
    if (parameter.http_only) return;
    const std::string name = parameter.position.empty() ? parameter.option() : parameter.position;
    const auto set = [&arguments, key = parameter.name](const std::string& value) {
        arguments.values[key] = value;
    };
    if (parameter.type == Type::Flag || parameter.type == Type::Switch) {
        command.option<bool>(name, parameter.help).then([set](auto&) { set("1"); });
        if (parameter.type == Type::Switch)
            command.option<bool>("--no-" + name.substr(2), parameter.off_help)
                .then([set](auto&) { set("0"); })
                .excludes(name);
        return;
    }
    cli::Option& option = parameter.type == Type::Number || parameter.type == Type::Node
                              ? command.option<uint32_t>(name, parameter.help)
                              : command.option(name, parameter.help);
    option.then(set).required(parameter.required).by_default(parameter.fallback);
    if (parameter.name == "timeout" || parameter.name == "wait") option.time_in(seconds(1));
    if (parameter.type == Type::Size) option.type("SIZE");
    if (parameter.type == Type::Time) option.type("TIME");
    if (parameter.type == Type::Node) option.check(check_node_number, "1-65535");
    if (parameter.most) option.range(1, parameter.most);
    if (!parameter.choices.empty()) option.one_of_any_case(parameter.choices);
}

void declare_operation(cli::Command& command, const AdminCommand& row, const Operation& operation) {
    auto& options = command.state<AdminOptions>();
    options.command = &row;
    options.operation = &operation;
    const std::vector<Parameter> all = row.parameters_of(operation);
    const auto declare_options = [&](size_t from, size_t to) {
        for (size_t i = from; i < to; ++i)
            if (all[i].position.empty()) declare_parameter(command, all[i], options.arguments);
    };
    for (const Parameter& parameter : all)
        if (!parameter.position.empty()) declare_parameter(command, parameter, options.arguments);
    add_http_node_option(
        command, options.address,
        takes_node_option(row, operation) ? "--node-address" : "--node,--node-address");
    declare_options(0, row.parameters.size());
    command.json(options.json);
    declare_options(row.parameters.size(), all.size());
    add_login_options(command, command.state<AccessOptions>());
    command.run = [&] { return run_admin(options); };
}

cli::Command& command_for(const Operation& operation, cli::Command& parent) {
    if (operation.name.empty()) return parent;
    const auto& [name, help, footer] = operation.group;
    if (name.empty()) return parent.add(operation.name, operation.help, operation.footer);
    cli::Command* group = parent.find(name);
    if (!group) group = &parent.add(name, help, footer);
    return group->add(std::string_view(operation.name).substr(name.size() + 1), operation.help,
                      operation.footer);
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

void declare_admin_commands(cli::Command& program) {
    for (const AdminCommand& row : admin_commands()) {
        if (row.http_only) continue;
        cli::Command* parent = program.find(row.name);
        if (!parent) parent = &program.add(row.name, row.help, row.footer);
        for (const Operation& op : row.operations)
            if (!op.http_only) declare_operation(command_for(op, *parent), row, op);
    }
}

}  // namespace asterias::app
