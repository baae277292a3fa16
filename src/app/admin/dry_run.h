// app/admin/dry_run.h: the checks before a change, and the option --dry-run.
// A check is POST /v1/NAME?op=check&of=OPERATION, with the parameters of that operation. It is an
// operation of its own, because a node of 0.3.0 would ignore a parameter, and make the change.
// Threading: one thread.
#pragma once

#include "app/admin/invocation.h"
#include "wire/admin/nodes.h"

namespace asterias::app {

Parameter dry_run_parameter();
// The handler replies with an admin::Plan.
Operation check_operation(decltype(Operation::handler) handler, std::vector<std::string> of);
// For that handler: returns the arguments of the operation to check, which is one of `of`.
// Errors of these two: InvalidArgument.
Result<Arguments> checked_arguments(Arguments arguments,
                                    std::initializer_list<std::string_view> of);
// For the handler of a change.
Result<> expect_no_dry_run(const Arguments& arguments);

// Asks the node to check the operation `of`, with the arguments `names`. Without --dry-run, a node
// that cannot check gives an empty plan. Fails in the same way as Invocation::ask().
std::expected<admin::Plan, int> ask_plan(Invocation& call, const std::string& of,
                                         std::initializer_list<const char*> names);
// Ends the command with an exit code, after it has printed the obstacles or, for --dry-run, the
// steps.
std::expected<void, int> pass_plan(const Invocation& call, const admin::Plan& plan);
// Does both for the command's own operation. Requires: --dry-run.
int run_check(Invocation& call, std::initializer_list<const char*> names);

}  // namespace asterias::app
