#include "app/cli/port_operation.h"

#include <cmath>

#include "base/units.h"
#include "client/link.h"
#include "client/options.h"

namespace asterias::app {
namespace {

// Rewrites `text` as a whole number (a count, bytes or milliseconds), or returns an error text.
std::string check_port_number(PortArgument::Kind kind, std::string& text) {
    using enum PortArgument::Kind;
    std::optional<uint64_t> number;
    if (kind == Size || (kind == Number && text.find_first_not_of("0123456789") == text.npos))
        number = units::bytes_of(text);
    if (const auto time = cli::seconds_of(text); kind == Time && time >= 0 && time <= 1e9)
        number = static_cast<uint64_t>(std::llround(*time * 1000));
    if (!number)
        return std::string(kind == Time   ? "takes a time such as 500ms, 30s or 2h"
                           : kind == Size ? "takes a size such as 64MiB"
                                          : "takes a whole number") +
               ", not '" + text + "'";
    text = std::to_string(*number);
    return "";
}

void add_port_argument(cli::Command& op, const PortArgument& argument, PortOptions& options) {
    using enum PortArgument::Kind;
    const PortArgument::Kind kind = argument.kind;
    const std::string name = argument.name;
    const std::string names = name == "--count"    ? "--count,--limit"
                              : name == "--follow" ? "-f,--follow"
                                                   : name;
    cli::Option& option = kind == Switch  ? op.option<bool>(names, argument.help)
                          : kind == Texts ? op.option<cli::Words>(names, argument.help)
                                          : op.option(names, argument.help);
    option.required(argument.is_positional() && kind != Body);
    option.then([&options, name, kind](const std::string& value) {
        std::vector<std::string>& values = options.given[name];
        if (kind != Switch) values.push_back(value);
    });
    if (kind == Number || kind == Time || kind == Size)
        option.check(std::bind_front(check_port_number, kind))
            .type(kind == Time   ? "TIME"
                  : kind == Size ? "SIZE"
                                 : "N");
}

}  // namespace

void add_port_operation(cli::Command& parent, const PortOperation& operation,
                        std::span<const PortArgument> arguments, int (*run)(const PortOptions&)) {
    const std::string_view command = operation.command;
    auto& op = parent.add(command.substr(command.find('.') + 1), operation.help, operation.footer);
    auto& options = op.state<PortOptions>();
    options.operation = &operation;
    for (const PortArgument& argument : arguments)
        if (argument.belongs_to(operation)) add_port_argument(op, argument, options);
    op.json(options.json);
    add_node_options(op, options.access);
    op.run = [&options, run] { return run(options); };
}

Replied checked(Result<resp::Value> reply, Effect effect, const Caller& caller) {
    if (!reply && effect == Effect::Reads)
        return std::unexpected(caller.fail(kUnreachable, reply.error().context));
    if (!reply)
        return std::unexpected(caller.fail(
            kFailed, reply.error().context + "; the change may or may not have been made"));
    if (!reply->is_error()) return std::move(*reply);
    return std::unexpected(report_error(error_in_reply(*reply), caller));
}

}  // namespace asterias::app
