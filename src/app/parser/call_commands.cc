// The command line of route, call and flow, and the operations of service that belong to calls.
#include <CLI/CLI.hpp>

#include "app/names/commands.h"
#include "app/flow/commands.h"
#include "app/parser/parser.h"
#include "facet/route/rules.h"

namespace asterias::app {
namespace {

// An option for a member of a rule. Without a unit, a time is in seconds, as in all commands.
CLI::Option* add_member(CLI::App& op, RuleOptions& rule, const char* option,
                        const std::string& member, const char* help,
                        const std::string& type = "TEXT") {
    const auto take = [&rule, member, type](const std::string& text) {
        const bool is_number = !text.empty() && text.find_first_not_of("0123456789.") == text.npos;
        rule.members.emplace_back(
            member, type == "N" && is_number && json::parse(Bytes::copy(text))
                        ? text
                        : json::quoted(type == "TIME" && is_number ? text + "s" : text));
    };
    return op.add_option_function<std::string>(option, take, help)->type_name(type);
}

void add_member_flag(CLI::App& op, RuleOptions& rule, const std::string& member, const char* help) {
    op.add_flag_callback(
        "--" + member, [&rule, member] { rule.members.emplace_back(member, "true"); }, help);
}

void add_set_option(CLI::App& op, RuleOptions& rule) {
    op.add_option("--set", rule.set,
                  "Set any field to a text, a TOML value, or @FILE for the text of a file; dots "
                  "select nested tables (repeatable)")
        ->type_name("MEMBER=VALUE")
        ->allow_extra_args(false);
}

// For an operation that changes a stored rule. Requires: its other options are declared.
void add_change_options(CLI::App& op, RuleOptions& rule, const char* removal) {
    add_set_option(op, rule);
    op.add_option("--unset", rule.unset, "Reset a field to its default (repeatable)")
        ->type_name("MEMBER")
        ->allow_extra_args(false);
    const auto others = op.get_options();
    auto* remove = op.add_flag("--remove", rule.removes, removal);
    for (CLI::Option* option : others)
        if (!option->get_type_name().empty() && option->nonpositional() &&
            option->get_group() != "Connection")
            remove->excludes(option);
}

CLI::App& add_rule_op(Parser& parser, CLI::App& parent, const std::string& name, const char* what,
                      const char* footer, const char* kind = nullptr) {
    auto& rule = parser.options<RuleOptions>();
    auto* op = parent.add_subcommand(name, what)->footer(footer);
    parser.on(*op, rule, [&, command = parent.get_name() + " " + name, kind] {
        rule.command = command;
        if (kind) rule.kind = kind;
        return command == "service stats" ? run_service_stats(rule) : run_rules(rule);
    });
    return *op;
}

void declare_routes(Parser& parser) {
    auto& rule = parser.options<RuleOptions>();
    CLI::App& route =
        add_family(parser.app, "route", "Manage the routes and the other rules of the proxy");
    CLI::App& list =
        add_rule_op(parser, route, "list", "List the routes, or the rules of another kind",
                    "Example: asterias route list --kind delivery");
    CLI::App& show =
        add_rule_op(parser, route, "show", "Print a rule as TOML",
                    "Exit code 4 if there is no such rule.\nExample: asterias route show shop");
    CLI::App& add = add_rule_op(
        parser, route, "add", "Add a route, or replace it as a whole",
        "Exit code 2 if the route is invalid.\n"
        "Example: asterias route add shop --host shop.example --path /api --service shop/web\n"
        "Example: asterias route add pay --service pay --set 'limit={by=\"address\", calls=10}'");
    CLI::App& remove =
        add_rule_op(parser, route, "remove", "Remove a rule",
                    "Exit code 4 if there is no such rule.\nExample: asterias route remove shop");
    for (CLI::App* op : {&show, &add, &remove})
        op->add_option("name", rule.name, "Name of the rule")->required();
    const std::vector<std::string> kinds(std::begin(route::kKindNames),
                                         std::end(route::kKindNames));
    for (CLI::App* op : {&list, &show, &remove})
        op->add_option("--kind", rule.kind, "Kind of the rule")
            ->capture_default_str()
            ->transform(CLI::IsMember(kinds, CLI::ignore_case));
    add_member(add, rule, "--service", "service", "Service that receives the requests");
    add_member(add, rule, "--host", "host",
               "Host, such as shop.example or *.example; by default, any");
    add_member(add, rule, "--path", "path", "Path prefix; by default, /");
    add_member(add, rule, "--port", "port", "Forward plain TCP connections on this port", "N");
    add_member_flag(add, rule, "strip-path",
                    "Remove the prefix from the path that the service receives");
    add_member_flag(add, rule, "login", "Admit only users of the cluster");
    add_member(add, rule, "--cache", "cache", "Reuse a response for at most this time", "TIME");
    add_set_option(add, rule);
    CLI::App& apply = add_rule_op(
        parser, route, "apply", "Store the rules of a TOML file in one transaction",
        "The file has the tables [route.NAME], [service.NAME] and [delivery.NAME].\n"
        "Exit code 2: the file has errors, which are listed by line, and nothing was changed.\n"
        "Example: asterias route apply routes.toml --prune --dry-run");
    apply.add_option("file", rule.file, "TOML file, or - for standard input")
        ->required()
        ->check(not_empty);
    apply.add_flag("--prune", rule.prune,
                   "Also remove the routes, policies and deliveries that the file lacks");
    apply.add_flag("--dry-run", rule.dry_run, "Only print what would change");
    add_rule_op(parser, route, "export",
                "Print all routes, policies and deliveries as a file for apply",
                "Example: asterias route export > routes.toml");
}

void declare_policies(Parser& parser, CLI::App& service) {
    auto& rule = parser.options<RuleOptions>();
    CLI::App& policy = add_rule_op(
        parser, service, "policy",
        "Show or change how a service is called: balancing, retries, breaker and limits",
        "Example: asterias service policy shop/web --set retries=1 --set breaker.pause=10s",
        "service");
    add_change_options(policy, rule, "Reset all fields to their defaults");
    CLI::App& breaker = add_rule_op(
        parser, service, "breaker",
        "Hold the circuit breaker of a service open or closed, or let it work automatically",
        "An open breaker refuses all calls. asterias service stats shows its state on each node.\n"
        "Example: asterias service breaker shop/web open",
        "breaker");
    for (CLI::App* op : {&policy, &breaker})
        op->add_option("name", rule.name, "Name of the service")->required();
    breaker.add_option("state", rule.state, "New state; without it, the current state is shown")
        ->transform(CLI::IsMember({"open", "close", "closed", "auto"}, CLI::ignore_case));
    CLI::App& drain = add_rule_op(
        parser, service, "drain",
        "Send no new requests to an instance, and let running requests finish",
        "Exit code 4 if there is no such instance.\nExample: asterias service drain web-1",
        "drain");
    drain.add_option("instance", rule.name, "ID of the instance")->required();
    drain.add_flag("--undo", rule.removes, "Send requests to the instance again");
    add_rule_op(parser, service, "stats",
                "Show breakers, rates and latencies of services, on each node",
                "Exit code 4 if a node does not answer.\nExample: asterias service stats shop/web")
        .add_option("name", rule.name, "Show only this service");
}

void declare_deliveries(Parser& parser, CLI::App& service) {
    auto& rule = parser.options<RuleOptions>();
    CLI::App& op = add_rule_op(
        parser, service, "deliver",
        "Deliver a queue or a change feed to a service, or show or change such a delivery",
        "asterias route list --kind delivery lists the deliveries.\n"
        "Exit code 4 if the delivery does not exist.\n"
        "Example: asterias service deliver mail --queue outbox --service mailer\n"
        "Example: asterias service deliver index --prefix order: --service search",
        "delivery");
    op.add_option("name", rule.name, "Name of the delivery")->required();
    add_member(op, rule, "--service", "service", "Service that is called");
    add_member(op, rule, "--queue", "queue", "Queue whose messages are delivered");
    add_member(op, rule, "--prefix", "feed.prefix",
               "Deliver the changes of the keys with this prefix");
    add_member(op, rule, "--path", "path", "Path of the calls; by default, /");
    add_member(op, rule, "--timeout", "timeout", "Time for one call; by default, 30s", "TIME");
    add_member(op, rule, "--concurrency", "concurrency",
               "Concurrent calls on each node; by default, 4", "N");
    add_change_options(op, rule, "Remove the delivery, but keep its queues");
}

void declare_serving(Parser& parser, CLI::App& service) {
    auto& run = parser.options<ServiceRunOptions>();
    auto* op = service.add_subcommand(
        "run", "Offer a program that reads standard input as a service, until Ctrl-C");
    ServiceOptions& instance = run.instance;
    instance.ttl_s = 10;
    op->add_option("name", instance.name, "Name, such as shop/mail")->required();
    op->add_option("command", run.command, "Program and its arguments, after --")->required();
    op->add_option("--listen", run.listen,
                   "HOST, PORT or HOST:PORT to listen on, without authentication; by default, "
                   "any free port")
        ->capture_default_str();
    op->add_option("--advertise", run.advertise,
                   "Numeric address at which the nodes reach the service; by default, that of "
                   "--listen");
    op->add_option("--concurrency", run.concurrency,
                   "Maximum number of programs that run at the same time; further requests wait")
        ->capture_default_str()
        ->check(CLI::Range(1, 256));
    op->add_option(
          "--timeout", run.timeout_s,
          "Seconds after which a program is killed, unless the caller's deadline is sooner")
        ->capture_default_str()
        ->transform(seconds_from(0.001, 86400));
    op->add_option("--content-type", run.content_type, "Content-Type of the output")
        ->capture_default_str();
    op->add_option("--id", instance.id,
                   "ID of the instance; by default, it is derived from name, address and port");
    op->add_option("--attribute", instance.attributes, "NAME=VALUE (repeatable)")
        ->allow_extra_args(false);
    op->add_option("--weight", instance.weight,
                   "Weight of the instance in load balancing; by default, 1");
    op->add_option(
          "--ttl", instance.ttl_s,
          "Seconds after which the instance is removed if this process is gone; by default, 10")
        ->transform(seconds_from(0.5, 86400));
    op->add_flag("--json", instance.json, "Print events as JSON on standard error, one per line");
    declare_door(*op, instance.access);
    op->footer(
        "The program runs once for each request, with the body on standard input, and with\n"
        "REQUEST_METHOD, REQUEST_PATH, QUERY_STRING, CONTENT_TYPE, REMOTE_USER, IDEMPOTENCY_KEY\n"
        "and TRACEPARENT. Its output is the response.\n"
        "Its exit code 0 gives the status 200, 65 gives 422, and others give 500.\n"
        "Ctrl-C deregisters the instance, lets the programs finish, and gives exit code 0.\n"
        "A second Ctrl-C kills the programs.\n"
        "Example: asterias service run shout -- tr a-z A-Z");
    parser.on(*op, [&] { return run_as_service(run); });
}

void declare_flows(Parser& parser) {
    auto& given = parser.options<FlowOptions>();
    CLI::App& flow = add_family(
        parser.app, "flow", "Run sagas, which are defined as files of steps with compensations");
    const auto add = [&](const std::string& name, const char* what, const std::string& example) {
        auto* op = flow.add_subcommand(name, what);
        op->footer("Example: asterias flow " + name + " " + example);
        if (name == "check" || name == "start" || name == "run") {
            op->add_option("file", given.file, "TOML file, or - for standard input")->required();
        } else {
            op->add_option("name", given.name, "Name of the flow")->required(name != "list");
            if (name != "list") op->add_option("id", given.id, "ID of the run")->required();
        }
        op->add_flag("--json", given.json, "Print JSON");
        if (name != "check") declare_door(*op, given.access);
        parser.on(*op, [&, name] {
            given.op = name;
            return run_flow(given);
        });
        return op;
    };
    add("check", "Check the definition of a flow for errors", "order.toml");
    auto* start = add("start", "Start a run, and print its ID", "order.toml --input @order.json");
    auto* run = add("run", "Start a run and wait; exit code 4 unless it completes", "order.toml");
    auto* wait = add("wait", "Wait for a run; exit code 4 unless it completes", "order 7");
    for (CLI::App* op : {start, run}) {
        op->add_option("--input", given.data, "Input of the run as JSON, or @FILE; by default, {}");
        op->add_option("--id", given.id, "ID of the run, which makes it safe to repeat the start");
    }
    for (CLI::App* op : {run, wait})
        op->add_option("--timeout", given.timeout_s,
                       "Seconds to wait; by default, there is no limit")
            ->transform(seconds_from(0.001, 1e8));
    add("show", "Show a run with its steps and its history", "order 7");
    auto* list = add("list", "List runs, the newest first", "--state stuck");
    list->add_option("--state", given.state,
                     "List only the runs in this state: running, compensating, stuck, completed "
                     "or compensated");
    list->add_option("--limit", given.limit, "Maximum number of runs to list")
        ->capture_default_str()
        ->check(CLI::Range(1, 1'000'000));
    auto* signal = add("signal", "Send a signal to a run", "order 7 approved --data true");
    signal->add_option("signal", given.signal, "Name of the signal")->required();
    signal->add_option("--data", given.data, "Result of the step as JSON, or @FILE");
    add("cancel", "Stop a run, and compensate its steps", "order 7");
    for (CLI::App* op : {add("retry", "Try stuck compensations again", "order 7"),
                         add("skip", "Skip stuck compensations, and continue", "order 7")})
        op->add_option("--step", given.step, "Apply only to the compensation of this step");
    add("delete", "Delete a run that has ended", "order 7");
}

void declare_call(Parser& parser) {
    auto& call = parser.options<CallOptions>();
    auto* command = parser.app.add_subcommand(
        "call", "Send an HTTP request to a service by its name, and print the response");
    command->add_option("name", call.name, "Name of the service, such as shop/pay")->required();
    command->add_option("path", call.path, "Path with its query; by default, /");
    command->add_option("-X,--method", call.method,
                        "HTTP method; by default, POST with a body and GET without one");
    command->add_option("-H,--header", call.headers, "Header as 'NAME: VALUE' (repeatable)")
        ->allow_extra_args(false);
    auto* data = command->add_option_function<std::string>(
        "-d,--data", [&](const std::string& text) { call.body = text; }, "The body");
    command->add_option("--file", call.file, "File with the body, or - for standard input")
        ->excludes(data);
    command->add_option("--timeout", call.timeout_s, "Seconds for the call, with all its retries")
        ->capture_default_str()
        ->transform(seconds_from(0.001, 86400));
    command->add_option(
        "--idempotency-key", call.idempotency_key,
        "Key by which the service recognises a repeated request; it allows retries of any method");
    auto* result = command->add_option("--result", call.result,
                                       "Wait for the response to the queued call with this ID");
    command->add_flag(
        "--queued", call.is_queued,
        "Queue the call until the service is available, and print the ID of the call");
    for (const char* other :
         {"path", "--method", "--header", "--data", "--file", "--idempotency-key", "--queued"})
        result->type_name("ID")->excludes(other);
    command->add_flag("-i,--include", call.include, "Print status and headers before the body");
    command->add_flag("--json", call.json, "Print status, headers and body as JSON");
    declare_door(*command, call.access);
    command->footer(
        "TRACEPARENT in the environment becomes the header traceparent.\n"
        "Exit code 4: the service has answered with a status other than 2xx.\n"
        "Exit code 3: the call was not sent, and may be repeated. Exit code 5: it was refused.\n"
        "Exit code 1: the call may have run.\n"
        "Example: asterias call shop/pay /charge --file order.json --idempotency-key order-7");
    parser.on(*command, [&] { return run_call(call); });
}

}  // namespace

void declare_call_commands(Parser& parser) {
    CLI::App& service = *parser.app.get_subcommand("service");
    declare_serving(parser, service);
    declare_policies(parser, service);
    declare_deliveries(parser, service);
    declare_routes(parser);
    declare_call(parser);
    declare_flows(parser);
}

}  // namespace asterias::app
