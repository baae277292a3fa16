// Declares the rows of app/admin. A row with the name of an existing command adds its operations
// to that command.
#include <algorithm>

#include <CLI/CLI.hpp>

#include "app/admin/all/table.h"
#include "app/admin/invocation.h"
#include "app/parser/parser.h"

namespace asterias::app {
namespace {

// CLI11 would take -1 for a large one.
CLI::Validator node_number() {
    return {[](std::string& text) -> std::string {
                const bool digits = !text.empty() && text.size() <= 5 &&
                                    text.find_first_not_of("0123456789") == std::string::npos;
                if (digits && std::stoul(text) >= 1 && std::stoul(text) <= 65535) return "";
                const bool address = text.find(':') != std::string::npos;
                return "takes the number of a node, from 1 to 65535 (asterias status lists them), "
                       "not '" +
                       text + "'" +
                       (address ? "; use --node-address to choose the node to ask" : "");
            },
            "1-65535"};
}

void declare_parameter(CLI::App& app, const Parameter& parameter, Arguments& arguments) {
    using Type = Parameter::Type;
    if (parameter.http_only) return;
    const std::string name = parameter.position.empty() ? parameter.option() : parameter.position;
    const auto set = [&arguments, key = parameter.name](const std::string& value) {
        arguments.values[key] = value;
    };
    if (parameter.type == Type::Flag || parameter.type == Type::Switch) {
        auto* on = app.add_flag_callback(name, [set] { set("1"); }, parameter.help);
        if (parameter.type == Type::Switch)
            app.add_flag_callback(
                   "--no-" + name.substr(2), [set] { set("0"); }, parameter.off_help)
                ->excludes(on);
        return;
    }
    CLI::Option* option = nullptr;
    if (parameter.type == Type::Number || parameter.type == Type::Node)
        option = app.add_option_function<uint32_t>(
            name, [set](uint32_t number) { set(std::to_string(number)); }, parameter.help);
    else
        option = app.add_option_function<std::string>(name, set, parameter.help);
    option->required(parameter.required)->default_str(parameter.fallback);
    if (parameter.type == Type::Node) option->check(node_number());
    if (parameter.name == "timeout") option->transform(time_in(seconds(1)));
    if (parameter.type == Type::Size) option->type_name("SIZE");
    if (parameter.most) option->check(CLI::Range(1, parameter.most));
    if (!parameter.choices.empty())
        option->transform(CLI::IsMember(parameter.choices, CLI::ignore_case));
}

void declare_operation(CLI::App& app, const AdminCommand& command, const Operation& operation,
                       Parser& parser) {
    auto& options = parser.options<AdminOptions>();
    const std::vector<Parameter> all = command.parameters_of(operation);
    const auto declare_options = [&](size_t from, size_t to) {
        for (size_t i = from; i < to; ++i)
            if (all[i].position.empty()) declare_parameter(app, all[i], options.arguments);
    };
    for (const Parameter& parameter : all)
        if (!parameter.position.empty()) declare_parameter(app, parameter, options.arguments);
    declare_http_door(app, options.address, takes_node_option(command, operation));
    declare_options(0, command.parameters.size());
    app.add_flag("--json", options.json, "Print JSON");
    declare_options(command.parameters.size(), all.size());
    parser.on(app, [&] {
        options.command = &command;
        options.operation = &operation;
        return run_admin(options);
    });
}

CLI::App& command_named(CLI::App& app, const AdminCommand& command) {
    for (CLI::App* existing : app.get_subcommands({}))
        if (existing->get_name() == command.name) return *existing;
    CLI::App& added = *app.add_subcommand(command.name, command.help);
    // Without a footer of its own, a command inherits that of the program.
    if (!command.footer.empty()) added.footer(command.footer);
    if (std::ranges::count(command.operations, "", &Operation::name) == 0)
        added.require_subcommand(1);
    return added;
}

}  // namespace

void declare_admin_commands(Parser& parser) {
    for (const AdminCommand& command : admin_commands()) {
        if (command.http_only) continue;
        CLI::App& parent = command_named(parser.app, command);
        for (const Operation& operation : command.operations) {
            if (operation.http_only) continue;
            CLI::App& own = operation.name.empty()
                                ? parent
                                : *parent.add_subcommand(operation.name, operation.help)
                                       ->footer(operation.footer);
            declare_operation(own, command, operation, parser);
        }
    }
}

}  // namespace asterias::app
