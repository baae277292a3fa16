#include "app/cli/port_operation.h"

#include <algorithm>
#include <cmath>
#include <cstdlib>

#include "base/units/units.h"
#include "client/console/text.h"
#include "client/link.h"
#include "client/options.h"
#include "proto/resp/typed_request.h"
#include "proto/trace/context.h"

namespace asterias::app {
namespace {

// Rewrites a count or a size as a whole number. Returns an error message, or "" on success.
std::string check_port_number(grammar::Kind kind, std::string& text) {
    using enum grammar::Kind;
    if (const auto time = cli::seconds_of(text); kind == Time && time >= 0 && time <= 1e9)
        return "";
    std::optional<uint64_t> number;
    if (kind == Size || (kind == Count && text.find_first_not_of("0123456789") == text.npos))
        number = units::bytes_of(text);
    if (!number)
        return std::string(kind == Time   ? "takes a time such as 500ms, 30s or 2h"
                           : kind == Size ? "takes a size such as 64MiB"
                                          : "takes a whole number") +
               ", not '" + text + "'";
    text = std::to_string(*number);
    return "";
}

cli::Option& add_port_option(cli::Command& op, std::string names, grammar::Kind kind, bool repeats,
                             std::string_view help, PortValues& values) {
    using enum grammar::Kind;
    if (names == "--count") names += ",--limit";
    cli::Option& option = kind == Switch ? op.option<bool>(names, help)
                          : repeats      ? op.option<cli::Words>(names, help)
                                         : op.option(names, help);
    option.then([&values, name = option.names[0], kind](const std::string& value) {
        values[name].push_back(
            kind == Time ? std::to_string(std::llround(*cli::seconds_of(value) * 1000)) : value);
    });
    if (kind == Count || kind == Time || kind == Size)
        option.check(std::bind_front(check_port_number, kind))
            .type(kind == Time   ? "TIME"
                  : kind == Size ? "SIZE"
                                 : "N");
    return option;
}

Result<> add_words(const grammar::Argument& argument, const std::string& value,
                   RespClient::Command& words) {
    if (argument.traits.omits_zero && value == "0") return {};
    if (argument.is_option()) words.emplace_back(argument.keyword());
    if (argument.type.kind == grammar::Kind::Pair) {
        const size_t equals = value.find('=');
        if (equals == value.npos)
            return fail(Errc::InvalidArgument,
                        argument.flag() + " takes NAME=VALUE, not '" + shown(value) + "'");
        words.insert(words.end(), {value.substr(0, equals), value.substr(equals + 1)});
    } else if (argument.type.kind != grammar::Kind::Switch) {
        words.push_back(value);
    }
    return {};
}

RespClient::Command in_trace(RespClient::Command words) {
    const char *parent = std::getenv("TRACEPARENT"), *state = std::getenv("TRACESTATE");
    const auto context = trace::read_context(parent ? parent : "", state ? state : "");
    if (!context) return words;
    resp::Request request;
    for (const std::string& word : words)
        request.push_back(Bytes::copy(word));
    if (trace::carrier_of(request) == trace::Carrier::None) return words;
    trace::add_context(request, *context);
    return resp::strings_of(request);
}

}  // namespace

void add_argument(cli::Command& op, const grammar::Argument& argument, PortValues& values) {
    using enum grammar::Kind;
    const grammar::Kind kind = argument.type.kind;
    std::string help(argument.help);
    if (kind == Body) help += "; by default, standard input";
    if (kind == Pair) help += ", as NAME=VALUE (repeatable)";
    if (kind == Json) help += "; @FILE reads it from a file";
    if (const auto usual = argument.traits.by_default)
        help += "; by default, " + std::to_string(*usual) + (kind == Time ? "ms" : "");
    const bool is_signed = argument.type.least < 0;  // the node checks such a number
    add_port_option(op, argument.flag(), is_signed ? Text : kind, argument.repeats(), help, values)
        .required(!argument.is_option() && kind != Body);
}

void add_arguments(cli::Command& op, const grammar::Command& command, PortValues& values) {
    for (const grammar::Argument* argument : command.arguments())
        if (!argument->flag().empty()) add_argument(op, *argument, values);
}

Result<RespClient::Command> words_of(const grammar::Command& command, const PortValues& values) {
    RespClient::Command words{std::string(command.spec().name)};
    for (const grammar::Argument* argument : command.arguments()) {
        const std::string flag = argument->flag();
        const auto given = values.find(flag.empty() ? std::string(argument->name) : flag);
        if (given != values.end())
            for (const std::string& value : given->second)
                TRY(add_words(*argument, value, words));
        else if (!argument->is_option())
            words.emplace_back();
    }
    return in_trace(std::move(words));
}

PortValues without_empty(PortValues values) {
    std::erase_if(values, [](const auto& one) { return one.second == cli::Words{""}; });
    return values;
}

void add_port_operations(cli::Command& parent, const PortFeature& feature) {
    for (const PortOperation& operation : feature.operations) {
        const grammar::Command& command = grammar::find(feature.table, operation.command);
        const cli::Words path = cli::split(command.cli, ' ');
        if (path.end()[-2] != parent.name) continue;
        auto& op = parent.add(path.back(), operation.help, operation.footer);
        auto& options = op.state<PortOptions>();
        options.operation = &operation;
        options.command = &command;
        add_arguments(op, command, options.given);
        for (const LocalOption& local : feature.local_options)
            if (std::ranges::count(local.commands, command.id) > 0)
                add_port_option(op, local.names, local.kind, false, local.help, options.given);
        op.json(options.json);
        add_node_options(op, options.access);
        op.run = [&options, run = feature.run] { return run(options); };
    }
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
