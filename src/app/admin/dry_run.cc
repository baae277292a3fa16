#include "app/admin/dry_run.h"

#include <algorithm>
#include <cstdio>

#include "base/text.h"

namespace asterias::app {

Parameter dry_run_parameter() {
    return {.name = "dry_run",
            .type = Parameter::Type::Flag,
            .help = "Change nothing, and report the steps or all obstacles",
            .local = true};
}

Operation check_operation(decltype(Operation::handler) handler, std::vector<std::string> of) {
    return {.name = "check",
            .help = "Change nothing, and return the steps and the obstacles of another operation",
            .changes = true,
            .http_only = true,
            .parameters = {{.name = "of",
                            .help = "The operation to check, whose parameters apply too",
                            .required = true,
                            .choices = std::move(of)}},
            .handler = handler};
}

Result<Arguments> checked_arguments(Arguments arguments,
                                    std::initializer_list<std::string_view> of) {
    arguments.values["op"] = arguments.text("of");
    if (std::ranges::count(of, arguments.op()) > 0) return arguments;
    return fail(Errc::InvalidArgument, "of takes " + join_text(of, " or "));
}

Result<> expect_no_dry_run(const Arguments& arguments) {
    if (!arguments.has("dry_run")) return {};
    return fail(Errc::InvalidArgument, "dry_run: send op=check&of=" + arguments.op() + " instead");
}

std::expected<admin::Plan, int> ask_plan(Invocation& call, const std::string& of,
                                         std::initializer_list<const char*> names) {
    Arguments query{{{"op", "check"}, {"of", of}}};
    for (const char* name : names)
        query.values[name] = call.arguments.text(name);
    auto answer = call.submit(query);
    if (!answer || answer->code != 400 || !answer->body.contains("op must be"))
        return admin::from_text<admin::Plan>(TRY(call.body_of(std::move(answer))));
    if (!call.arguments.flag("dry_run")) return admin::Plan();
    return std::unexpected(
        call.caller.fail(kRefused, "that node does not know --dry-run. Upgrade it first"));
}

std::expected<void, int> pass_plan(const Invocation& call, const admin::Plan& plan) {
    if (const auto free = plan.verdict(); !free)
        return std::unexpected(call.caller.fail(kRefused, free.error().context));
    if (!call.arguments.flag("dry_run")) return {};
    if (call.caller.json) return std::unexpected(call.finish("planned", to_json(plan)));
    for (const std::string& step : plan.steps)
        std::printf("Would %s.\n", step.c_str());
    return std::unexpected(call.finish("Nothing was changed."));
}

int run_check(Invocation& call, std::initializer_list<const char*> names) {
    const auto plan = ask_plan(call, call.arguments.op(), names);
    return plan ? pass_plan(call, *plan).error() : plan.error();
}

}  // namespace asterias::app
