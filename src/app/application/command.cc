// asterias app: the row, and the command line's side.
#include <chrono>
#include <cstdio>
#include <thread>

#include "app/admin/invocation.h"
#include "app/application/handlers.h"
#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "tool/sql/sql.h"

namespace asterias::app {
namespace {

using Type = Parameter::Type;

sql::Options sql_options_of(const Invocation& call) {
    sql::Options options;
    options.access.nodes = call.address().describe();
    options.name = call.arguments.text("name");
    options.server = call.arguments.text("sql_in");
    options.is_confirmed = true;
    return options;
}

std::expected<void, int> note_sql(Invocation& call, bool has_sql) {
    const Arguments change{
        {{"op", "set"}, {"name", call.arguments.text("name")}, {"sql", has_sql ? "1" : "0"}}};
    TRY(call.body_of(call.submit(change)));
    return {};
}

std::string advice_after_sql(const Arguments& arguments, bool exists) {
    const std::string name = arguments.text("name"), server = arguments.text("sql_in");
    return "the application has new secrets, but no new DATABASE_URL. When the cause is fixed, run "
           "asterias app password " +
           name + (server.empty() ? " --sql" : " --sql-in " + server) +
           (exists ? ". If its database no longer exists"
                   : ". If the database exists and should belong to the application") +
           ", first run asterias app set " + name + (exists ? " --no-sql" : " --sql");
}

bool wants_sql(const Arguments& arguments) {
    return arguments.flag("sql") || arguments.has("sql_in");
}

// Runs before the secrets change, so that a running application is not cut off for nothing.
std::expected<void, int> check_sql(Invocation& call, bool is_new) {
    if (!wants_sql(call.arguments)) return {};
    const std::string name = call.arguments.text("name");
    if (!is_new) {
        const json::Value listed = json::parse_or_null(TRY(call.ask(Arguments{{{"name", name}}})));
        for (const json::Value& row : listed.array("applications"))
            if (row.boolean("sql")) return {};
    }
    const auto checked =
        sql::run_for_application(sql::check_creation, sql_options_of(call), call.caller, "");
    if (checked) return {};
    call.caller.tell(
        "nothing was changed. To give an existing database to the application, leave out this "
        "option, and then run asterias app set " +
        name + " --sql");
    return std::unexpected(checked.error());
}

// Returns the connection string, or an empty text if the application has no database.
std::expected<std::string, int> provide_sql(Invocation& call, bool exists,
                                            const std::string& host) {
    if (!exists && !wants_sql(call.arguments)) return "";
    const auto on_created = [&] { exists = note_sql(call, true).has_value(); };
    auto url = sql::run_for_application(exists ? sql::reset_password : sql::create,
                                        sql_options_of(call), call.caller, host, on_created);
    if (url && !exists) TRY(note_sql(call, true));
    if (!url) call.caller.tell(advice_after_sql(call.arguments, exists));
    return url;
}

// Docker's --env-file takes quotes literally, so only a value that a shell would split has them.
void print_variable(const std::string& name, const std::string& value) {
    const char* quote = value.find_first_of("&?[") == value.npos ? "" : "'";
    std::printf("%s=%s%s%s\n", name.c_str(), quote, value.c_str(), quote);
}

void tell_about(const json::Value& reply) {
    std::fprintf(
        stderr,
        "These are the variables of the application %s. Their secrets are shown only now.\n",
        reply.string("name").c_str());
    for (const json::Value& port : reply.array("closed_ports"))
        std::fprintf(stderr, "This node runs without --%s, so that protocol has no variables.\n",
                     port.text.str().c_str());
    if (reply.boolean("open"))
        std::fputs(
            "Clients without a password can still use the data of all applications. To end "
            "that, run: asterias user set default --no-login\n",
            stderr);
}

// By default, the variables name the host by which this command has reached the node.
int run_with_variables(Invocation& call, bool is_new) {
    if (const auto checked = check_sql(call, is_new); !checked) return checked.error();
    const std::string given_host = call.arguments.text("host");
    if (given_host.empty()) call.arguments.values["host"] = call.address().host;
    const auto body = call.ask();
    if (!body) return body.error();
    const json::Value reply = json::parse_or_null(*body);
    // The old secrets no longer work, so the new ones are printed before the wait for PostgreSQL.
    json::Object all;
    const auto add = [&](const std::string& name, const std::string& value) {
        call.caller.json ? void(all.add(name, value)) : print_variable(name, value);
    };
    const std::vector<json::Value>& items = reply["variables"].items;
    for (size_t i = 0; i + 1 < items.size(); i += 2)
        add(items[i].text.str(), items[i + 1].text.str());
    std::fflush(stdout);
    const auto url = provide_sql(call, reply.boolean("sql"), given_host);
    if (url && !url->empty()) add("DATABASE_URL", *url);
    if (!call.caller.json)
        tell_about(reply);
    else if (url)
        print_json(json::Object().add("name", reply.string("name")).add("variables", all));
    return url ? kDone : url.error();
}

int run_creation(Invocation& call) { return run_with_variables(call, true); }
int run_renewal(Invocation& call) { return run_with_variables(call, false); }

std::vector<std::string> cells_of(const json::Value& row) {
    const auto with_size = [&row](const char* count, const char* bytes) {
        return row.has("error") ? "?"
                                : row.string(count) + " (" + size_text(row.number(bytes)) + ")";
    };
    const char* state = !row.boolean("enabled") ? "off" : row.boolean("full") ? "full" : "on";
    return {row.string("name"),
            state,
            row.has("error") ? "?" : size_text(row.number("bytes")),
            row.number("quota") == 0 ? "none" : size_text(row.number("quota")),
            with_size("keys", "key_bytes"),
            with_size("queues", "queue_bytes"),
            with_size("topics", "topic_bytes"),
            with_size("files", "file_bytes"),
            row.boolean("sql") ? "yes" : "no"};
}

void print_applications(const json::Value& reply, const Arguments&) {
    std::vector<std::vector<std::string>> table{
        {"NAME", "STATE", "USED", "QUOTA", "KEYS", "QUEUES", "TOPICS", "FILES", "SQL"}};
    for (const json::Value& row : reply.array("applications")) {
        table.push_back(cells_of(row));
        if (row.has("error"))
            std::fprintf(stderr, "The application %s cannot be measured now: %s\n",
                         row.string("name").c_str(), shown(row.string("error")).c_str());
    }
    if (table.size() == 1)
        std::puts("There are no applications. To create one, run: asterias app create NAME");
    else
        std::fputs(table_text(table).c_str(), stdout);
    if (const std::string next = reply.string("next"); !next.empty())
        std::fprintf(stderr, "There are more applications. To list them, add: --after %s\n",
                     next.c_str());
}

void print_changed(const json::Value& reply, const Arguments&) {
    std::printf("The application %s is changed.\n", reply.string("name").c_str());
}

std::string what_is_deleted(const json::Value& row) {
    if (row.has("error")) return "all its data";
    return count_text(row.number("keys"), "key") + ", " +
           count_text(row.number("queues"), "queue") + ", " +
           count_text(row.number("topics"), "topic") + " and " +
           count_text(row.number("files"), "file");
}

// Gives up only if one request after the other meets an obstacle, such as a lost majority.
int delete_until_done(Invocation& call) {
    using Clock = std::chrono::steady_clock;
    constexpr Duration kPatience = seconds(60), kPause = milliseconds(250);
    for (auto progressed = Clock::now();; std::this_thread::sleep_for(kPause)) {
        const auto body = call.ask();
        if (!body) return body.error();
        const json::Value reply = json::parse_or_null(*body);
        if (reply.boolean("done")) {
            call.caller.json ? void(std::fputs(body->c_str(), stdout))
                             : void(std::printf("The application %s is deleted.\n",
                                                reply.string("name").c_str()));
            return kDone;
        }
        const std::string obstacle = reply.string("obstacle");
        if (obstacle.empty()) progressed = Clock::now();
        if (Clock::now() - progressed > kPatience)
            return call.caller.fail(
                kFailed, "the application is turned off, but not deleted yet: " + obstacle +
                             ". Repeat this command later");
    }
}

int run_deletion(Invocation& call) {
    const std::string name = call.arguments.text("name");
    const auto listed = call.ask(Arguments{{{"name", name}}});
    if (!listed) return listed.error();
    const json::Value reply = json::parse_or_null(*listed);
    if (reply.array("applications").size() != 1)
        return call.caller.fail(kUsage, "give the name of one application");
    const json::Value& row = reply.array("applications").front();
    if (!call.arguments.flag("yes"))
        return call.caller.fail(
            kRefused, "this deletes the application " + name + " with " + what_is_deleted(row) +
                          (row.boolean("sql") ? ", and its PostgreSQL database" : "") +
                          "; to do so, add --yes");
    if (row.boolean("sql")) {
        auto dropped = sql::drop_for_application(sql_options_of(call), call.caller);
        if (dropped) dropped = note_sql(call, false);
        if (!dropped) return dropped.error();
    }
    return delete_until_done(call);
}

Parameter application_name(bool is_required = true) {
    return {.name = "name",
            .help = "Name of the application",
            .position = "name",
            .required = is_required};
}

Parameter quota_parameter() {
    return {.name = "quota",
            .type = Type::Size,
            .help = "Total size of its keys, messages, records and files, or 0 for no limit"};
}

std::vector<Parameter> with_variable_parameters(std::vector<Parameter> all) {
    all.insert(all.end(),
               {{.name = "host",
                 .help = "Host name for the variables, such as that of a load balancer; by "
                         "default, the node that is asked"},
                {.name = "sql",
                 .type = Type::Flag,
                 .help = "Also create a PostgreSQL server with a database of the same name",
                 .local = true},
                {.name = "sql_in",
                 .help = "Also create a database in this PostgreSQL server",
                 .local = true}});
    return all;
}

}  // namespace

AdminCommand app_command() {
    const Parameter adopt{
        .name = "adopt",
        .type = Type::Flag,
        .help = "Take over the virtual host, bucket, topics and keys of this name, if they exist"};
    const Parameter after{.name = "after",
                          .help = "Begin after this name, which is `next` of the previous page"};
    const Parameter owns_sql{
        .name = "sql",
        .type = Type::Switch,
        .help = "Let the PostgreSQL database of the same name belong to the application",
        .off_help = "Keep that database when the application is deleted"};
    const Parameter yes{
        .name = "yes", .type = Type::Flag, .help = "Confirm the deletion", .local = true};
    return {
        .name = "app",
        .help = "Give each application its own login, data and quota",
        .patience = seconds(120),
        .operations = {
            {.name = "create",
             .help = "Create an application, and print its environment variables",
             .footer = "It gets a user, a Redis database, a virtual host, a bucket and a "
                       "prefix for topics.\n"
                       "Example: asterias app create shop --quota 10GiB",
             .changes = true,
             .parameters = with_variable_parameters({application_name(), quota_parameter(), adopt}),
             .handler = application::create,
             .run = run_creation},
            {.name = "list",
             .help = "List the applications with what each one uses",
             .footer = "Example: asterias app list",
             .parameters = {application_name(false), after},
             .handler = application::list,
             .print = print_applications},
            {.name = "set",
             .help = "Change the quota of an application",
             .footer = "Example: asterias app set shop --quota 50GiB",
             .changes = true,
             .parameters = {application_name(), quota_parameter(), owns_sql},
             .handler = application::change,
             .print = print_changed},
            {.name = "password",
             .help = "Replace all secrets of an application, and print its variables again",
             .footer = "Example: asterias app password shop",
             .changes = true,
             .parameters = with_variable_parameters({application_name()}),
             .handler = application::renew_secrets,
             .run = run_renewal},
            {.name = "delete",
             .help = "Delete an application with all its data",
             .footer = "If the command is interrupted, repeat it.\n"
                       "Example: asterias app delete shop --yes",
             .changes = true,
             .parameters = {application_name(), yes},
             .handler = application::erase,
             .run = run_deletion}}};
}

}  // namespace asterias::app
