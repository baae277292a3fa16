// asterias app: the row, and the command line's side.
#include <chrono>
#include <cstdio>
#include <thread>

#include "app/admin/invocation.h"
#include "app/admin/keyspace_options.h"
#include "app/application/handlers.h"
#include "base/text.h"
#include "base/units/units.h"
#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "client/console/waiting.h"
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
std::expected<void, int> check_sql(Invocation& call, const application::Plan* of_new,
                                   const Caller& caller) {
    if (!wants_sql(call.arguments)) return {};
    const std::string name = call.arguments.text("name");
    bool is_confined = of_new && of_new->is_confined;
    if (!of_new) {
        const json::Value listed = json::parse_or_null(TRY(call.ask(Arguments{{{"name", name}}})));
        for (const json::Value& row : listed.array("applications")) {
            if (row.boolean("sql")) return {};
            is_confined = row.boolean("confined");
        }
    }
    if (is_confined && call.arguments.has("sql_in"))
        return std::unexpected(caller.fail(
            kRefused,
            "nothing was changed: the application is confined, and a shared server would not "
            "follow its goal. Use --sql instead of --sql-in"));
    const auto checked =
        sql::run_for_application(sql::check_creation, sql_options_of(call), caller, "");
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
    if (exists && call.arguments.flag("overlap")) {
        call.caller.tell(
            "keep the present DATABASE_URL, because a role of PostgreSQL has only one "
            "password. asterias sql password replaces it");
        return "";
    }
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
            "Clients without a password can still log in as the user default. To end that, run: "
            "asterias user set default --no-login\n",
            stderr);
}

// By default, the variables name the host by which this command has reached the node.
int run_with_variables(Invocation& call) {
    call.arguments.values["reached"] = call.address().host;
    const auto body = TRY_OR_EXIT(call.ask());
    const json::Value reply = json::parse_or_null(body);
    // The old secrets no longer work, so the new ones are printed before the wait for PostgreSQL.
    json::Object all;
    const auto add = [&](const std::string& name, const std::string& value) {
        call.caller.json ? void(all.add(name, value)) : print_variable(name, value);
    };
    const std::vector<json::Value>& items = reply["variables"].items;
    for (size_t i = 0; i + 1 < items.size(); i += 2)
        add(items[i].text.str(), items[i + 1].text.str());
    std::fflush(stdout);
    const std::string given = call.arguments.text("host");
    const auto url = provide_sql(call, reply.boolean("sql"),
                                 given.empty() || given == "none" ? reply.string("host") : given);
    if (url && !url->empty()) add("DATABASE_URL", *url);
    if (!call.caller.json)
        tell_about(reply);
    else if (url)
        print_json(json::Object().add("name", reply.string("name")).add("variables", all));
    return url ? kDone : url.error();
}

std::vector<std::string> texts_in(const json::Value& reply, std::string_view name) {
    std::vector<std::string> texts;
    for (const json::Value& item : reply.array(name))
        texts.push_back(item.text.str());
    return texts;
}

std::string lines_of_grants(const char* heading, const std::vector<std::string>& grants) {
    return grants.empty() ? "" : heading + ("\n  " + join_text(grants, "\n  ", shown));
}

std::expected<application::Plan, int> ask_for_plan(Invocation& call) {
    const Arguments& given = call.arguments;
    const Arguments query{{{"op", "plan"},
                           {given.op(), given.text("name")},
                           {"adopt", given.text("adopt")},
                           {"names", given.text("names")},
                           {"host", given.text("host")}}};
    const json::Value reply = json::parse_or_null(TRY(call.ask(query)));
    return application::Plan{texts_in(reply, "obstacles"), texts_in(reply, "grants"),
                             reply.boolean("confined")};
}

int finish_dry_run(const Invocation& call, const application::Plan& plan,
                   const std::string& effect) {
    if (call.caller.json)
        print_json(json::Object()
                       .add("name", call.arguments.text("name"))
                       .add("dry_run", true)
                       .add("grants", json::Array::of(plan.grants)));
    else
        std::printf("Nothing was changed. Without --dry-run, %s\n", effect.c_str());
    return kDone;
}

int run_creation(Invocation& call) {
    auto plan = TRY_OR_EXIT(ask_for_plan(call));
    // With --json, only one of two refusals may print a document.
    Caller caller = call.caller;
    caller.json &= plan.obstacles.empty();
    const auto checked = check_sql(call, &plan, caller);
    if (!plan.obstacles.empty())
        return call.caller.fail(kRefused, application::refusal_of(plan.obstacles));
    if (!checked) return checked.error();
    if (!call.arguments.flag("dry_run")) return run_with_variables(call);
    return finish_dry_run(call, plan,
                          "this creates the application " + call.arguments.text("name") +
                              (wants_sql(call.arguments) ? " with a PostgreSQL database." : ".") +
                              lines_of_grants(" These rights apply to its data:", plan.grants));
}

int run_renewal(Invocation& call) {
    const auto checked = check_sql(call, nullptr, call.caller);
    return checked ? run_with_variables(call) : checked.error();
}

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

std::string choice_text(const std::string& name, const json::Value& row) {
    const uint64_t lag_ms = row.number("lag_max_ms"), bytes = row.number("bytes_max");
    const std::string db = row.string("db");
    return (db == "all" ? "The databases of " + name + " without a choice of their own have"
                        : "Database " + db + " of " + name + " has") +
           " the mode " + row.string("mode") + " and " +
           (bytes ? "a limit of " + units::text_of_bytes(bytes) + " with " + row.string("policy")
                  : "no limit") +
           (lag_ms ? ". A crash or a failover may lose the writes of " + units::text_of_time(lag_ms)
                   : "") +
           ".";
}

void print_warning(const json::Value& reply) {
    if (reply.has("warning"))
        std::fprintf(stderr, "Warning: %s.\n", reply.string("warning").c_str());
}

int run_choice(Invocation& call) {
    for (;;) {
        const auto body = TRY_OR_EXIT(call.ask());
        const json::Value reply = json::parse_or_null(body);
        if (!reply.has("done"))
            return call.caller.fail(kRefused, "this node is too old. Ask an upgraded node");
        if (reply.boolean("done")) {
            print_warning(reply);
            return call.print(body, choice_text(reply.string("name"), reply));
        }
        if (!call.arguments.has("id"))
            call.caller.tell(
                "the keys are being moved, which continues if you interrupt this command");
        call.arguments.values["id"] = reply.string("id");
    }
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
    for (const json::Value& row : reply.array("applications"))
        for (const json::Value& choice : row.array("redis"))
            std::puts(choice_text(row.string("name"), choice).c_str());
    if (const std::string next = reply.string("next"); !next.empty())
        std::fprintf(stderr, "There are more applications. To list them, add: --after %s\n",
                     next.c_str());
}

void print_changed(const json::Value& reply, const Arguments& arguments) {
    print_warning(reply);
    std::printf("The application %s is changed.\n", reply.string("name").c_str());
    std::vector<std::string> nouns;
    for (const users::Part& part : users::kParts)
        if (part.pause == users::Part::Pause::GoesOn) nouns.emplace_back(part.noun);
    if (arguments.flag("paused"))
        std::fprintf(stderr, "A pause does not stop a %s.\n", join_text(nouns, " or a ").c_str());
}

void print_retired(const json::Value& reply, const Arguments&) {
    std::printf("The application %s has only its newest secrets.\n", reply.string("name").c_str());
}

std::string what_is_deleted(const json::Value& row) {
    if (row.has("error")) return "all its data";
    const std::string names = join_text(texts_in(row, "names"), " ");
    std::vector<std::string> counts;
    for (const json::Value& part : row.array("parts"))
        if (const uint64_t count = part.number("count"))
            counts.insert(counts.begin(), count_text(count, part.string("noun")));
    return (counts.empty() ? "all its data" : join_text(counts, ", ")) +
           (names.empty() ? "" : ", including all of " + names);
}

// Gives up only if one request after the other meets an obstacle, such as a lost majority.
int delete_until_done(Invocation& call) {
    for (Poll poll(milliseconds(250), seconds(60));;) {
        const auto body = TRY_OR_EXIT(call.ask());
        const json::Value reply = json::parse_or_null(body);
        if (reply.boolean("done")) {
            const std::string revoked =
                lines_of_grants(" These rights are revoked:", texts_in(reply, "revoked"));
            const char* kept = reply.boolean("keeps_groups")
                                   ? " Its groups stay, because they hold the backups of its "
                                     "PostgreSQL server. asterias keyspace list shows them."
                                   : "";
            return call.print(
                body, "The application " + reply.string("name") + " is deleted." + kept + revoked);
        }
        const std::string obstacle = reply.string("obstacle");
        if (obstacle.empty()) poll.restart();
        if (!poll.pause())
            return call.caller.fail(
                kFailed, "the application is turned off, but not deleted yet: " + obstacle +
                             ". Repeat this command later");
    }
}

int delete_with_sql(Invocation& call) {
    if (const auto dropped = sql::drop_for_application(sql_options_of(call), call.caller);
        !dropped) {
        call.caller.tell(
            "the application still has its login and all data outside of PostgreSQL. "
            "To go on, repeat this command");
        return dropped.error();
    }
    const auto noted = note_sql(call, false);
    const int code = noted ? delete_until_done(call) : noted.error();
    if (code != kDone)
        call.caller.tell(
            "its PostgreSQL database is already dropped, "
            "and asterias sql restore can bring it back. "
            "To delete the rest, repeat this command");
    return code;
}

int run_deletion(Invocation& call) {
    const std::string name = call.arguments.text("name");
    const auto listed = TRY_OR_EXIT(call.ask(Arguments{{{"name", name}}}));
    const json::Value reply = json::parse_or_null(listed);
    if (reply.array("applications").size() != 1)
        return call.caller.fail(kUsage, "give the name of one application");
    const json::Value& row = reply.array("applications").front();
    const bool has_sql = row.boolean("sql");
    auto plan = TRY_OR_EXIT(ask_for_plan(call));
    if (has_sql) {
        const auto more =
            TRY_OR_EXIT(sql::obstacles_for_application(sql_options_of(call), call.caller));
        plan.obstacles.insert(plan.obstacles.end(), more.begin(), more.end());
    }
    if (!plan.obstacles.empty())
        return call.caller.fail(kRefused, application::refusal_of(plan.obstacles));
    if (call.arguments.flag("keep_grants")) plan.grants.clear();
    const std::string effect =
        "this deletes the application " + name + " with " + what_is_deleted(row);
    const std::string grants = lines_of_grants(
        "\nUnless you add --keep-grants, it also revokes these rights:", plan.grants);
    if (call.arguments.flag("dry_run")) return finish_dry_run(call, plan, effect + "." + grants);
    if (!call.arguments.flag("yes"))
        return call.caller.fail(kRefused, effect + "; to do so, add --yes" + grants);
    call.arguments.values["checked"] = "1";
    return has_sql ? delete_with_sql(call) : delete_until_done(call);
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

Parameter host_parameter() {
    return {.name = "host",
            .help =
                "Host name for the variables, such as that of a load balancer, or none "
                "for the node that is asked; the application keeps it"};
}

Parameter names_parameter() {
    return {.name = "names",
            .help =
                "All further names that it owns, or none. Example: 'bucket:media, "
                "vhost:/, topic:orders*, mqtt:shop/#, etcd:/shop/*, lock:shop/*, "
                "service:shop/*, webhook:primary'"};
}

std::vector<Parameter> with_variable_parameters(std::vector<Parameter> all) {
    all.insert(all.end(),
               {host_parameter(),
                {.name = "reached",
                 .help = "Host name for the variables if the application has none",
                 .http_only = true},
                {.name = "secret",
                 .help = "Password; by default, a random one",
                 .secret = true,
                 .http_only = true},
                {.name = "key_id",
                 .help = "ID of the access key; by default, a random one",
                 .http_only = true},
                {.name = "key_secret",
                 .help = "Secret of that access key",
                 .secret = true,
                 .http_only = true},
                {.name = "sql",
                 .type = Type::Flag,
                 .help = "Also create a PostgreSQL server with a database of the same name",
                 .local = true},
                {.name = "sql_in",
                 .help = "Also create a database in this PostgreSQL server",
                 .local = true}});
    return all;
}

Parameter adopt_parameter() {
    return {.name = "adopt",
            .type = Type::Flag,
            .help =
                "Take over the virtual host, bucket, topics, keys and grants "
                "of this name, if they exist"};
}

std::vector<Parameter> with_settings(std::vector<Parameter> all) {
    all.insert(
        all.begin(),
        {application_name(),
         quota_parameter(),
         names_parameter(),
         adopt_parameter(),
         {.name = "script_timeout",
          .type = Type::Time,
          .help =
              "Time for each of its scripts, or 0 for a fifteenth of the setting script-timeout"},
         {.name = "paused",
          .type = Type::Switch,
          .help = "End its connections, and refuse its logins",
          .off_help = "Let it log in"}});
    return all;
}

Parameter dry_run_flag() {
    return {.name = "dry_run", .type = Type::Flag, .help = "Only check, and report all obstacles"};
}

std::vector<Parameter> deletion_parameters() {
    return {application_name(),
            dry_run_flag(),
            {.name = "yes", .type = Type::Flag, .help = "Confirm the deletion", .local = true},
            {.name = "keep_grants",
             .type = Type::Flag,
             .help = "Keep the rights that other users have to its names"},
            {.name = "checked",
             .type = Type::Flag,
             .help = "Continue a deletion without another search for obstacles",
             .http_only = true}};
}

Operation restore_step(const char* name, const char* help, decltype(Operation::handler) handler) {
    return {.name = name,
            .help = help,
            .changes = true,
            .http_only = true,
            .parameters = {application_name(),
                           {.name = "closure", .help = "Name of the restore, whose topics stay"},
                           {.name = "bucket",
                            .type = Type::Flag,
                            .help = "The name is that of a bucket, which is restored alone"}},
            .handler = handler};
}

Operation redis_operation() {
    return {.name = "redis",
            .help = "Choose the mode, size limit and eviction of an application's Redis databases",
            .footer =
                "Example: asterias app redis shop --db 1 --mode lazy --bytes-max 1GiB "
                "--policy allkeys-lru",
            .changes = true,
            .parameters =
                {application_name(),
                 {.name = "db",
                  .help = "Number of the database, or all for those without a choice of their own, "
                          "which then share the limit",
                  .required = true},
                 {.name = "mode",
                  .help = "Whether a write waits for the disks (cp, the default) or not (lazy)",
                  .choices = {"cp", "lazy"}},
                 {.name = "lag_max",
                  .help = "In lazy: how far the disks may lag, from 10ms to 1h; by default, 1s"},
                 {.name = "bytes_max",
                  .type = Type::Size,
                  .help = "Maximum size of the keys and values, or 0 for no limit"},
                 policy_parameter(),
                 {.name = "id", .help = "The id of a reply that was not done", .http_only = true}},
            .handler = application::choose_redis,
            .run = run_choice};
}

Operation restore_operation() {
    Operation start =
        restore_step("restore", "Let this node run asterias restore --app on the scheduled backups",
                     application::restore);
    start.parameters = {
        application_name(),
        {.name = "to", .help = "Moment to which the application goes back"},
        {.name = "as", .help = "Name of a paused copy"},
        {.name = "replace", .type = Type::Flag, .help = "Confirm that present data is replaced"},
        {.name = "passphrase", .help = "Passphrase of the backups", .secret = true}};
    return start;
}

}  // namespace

AdminCommand app_command() {
    const Parameter after{.name = "after",
                          .help = "Begin after this name, which is `next` of the previous page"};
    const Parameter owns_sql{
        .name = "sql",
        .type = Type::Switch,
        .help = "Let the PostgreSQL database of the same name belong to the application",
        .off_help = "Keep that database when the application is deleted"};
    const Parameter upgrade{
        .name = "upgrade",
        .type = Type::Flag,
        .help = "Give an application of 0.3.0 its own functions, clients and 16 databases"};
    const Parameter overlap{.name = "overlap",
                            .type = Type::Flag,
                            .help = "Let the old secrets work until asterias app retire"};
    return {.name = "app",
            .help = "Give each application its own login, data and quota",
            .patience = seconds(120),
            .operations = {
                {.name = "create",
                 .help = "Create an application, and print its environment variables",
                 .footer = "It gets a user, 16 Redis databases, a virtual host, a bucket and a "
                           "prefix for topics.\n"
                           "Example: asterias app create shop --quota 10GiB",
                 .changes = true,
                 .parameters = with_variable_parameters(with_settings({dry_run_flag()})),
                 .handler = application::create,
                 .run = run_creation},
                {.name = "list",
                 .help = "List the applications with what each one uses",
                 .footer = "Example: asterias app list",
                 .parameters = {application_name(false), after},
                 .handler = application::list,
                 .print = print_applications},
                {.name = "plan",
                 .help = "List the obstacles to the creation or the deletion of an application",
                 .http_only = true,
                 .parameters = {{.name = "create", .help = "Name of the application to create"},
                                {.name = "delete", .help = "Name of the application to delete"},
                                {.name = "set", .help = "Name of the application to change"},
                                names_parameter(),
                                adopt_parameter()},
                 .handler = application::plan},
                {.name = "set",
                 .help = "Change the settings of an application",
                 .footer = "Example: asterias app set shop --quota 50GiB",
                 .changes = true,
                 .parameters = with_settings(
                     {host_parameter(),
                      {.name = "add_names",
                       .help = "Further names that it owns from now on, besides its present ones"},
                      owns_sql,
                      upgrade}),
                 .handler = application::change,
                 .print = print_changed},
                {.name = "password",
                 .help = "Replace all secrets of an application, and print its variables again",
                 .footer = "Example: asterias app password shop",
                 .changes = true,
                 .parameters = with_variable_parameters({application_name(), overlap}),
                 .handler = application::renew_secrets,
                 .run = run_renewal},
                {.name = "retire",
                 .help = "End the old secrets after app password --overlap",
                 .footer = "Example: asterias app retire shop",
                 .changes = true,
                 .parameters = {application_name()},
                 .handler = application::retire_secrets,
                 .print = print_retired},
                redis_operation(),
                restore_operation(),
                {.name = "restore-status",
                 .help = "Show the last restore that this node has run",
                 .http_only = true,
                 .handler = application::restore},
                restore_step("clear", "Delete the data of a paused application, for its restore",
                             application::clear),
                restore_step("load", "Write a part of a paused application, for its restore",
                             application::load),
                {.name = "delete",
                 .help = "Delete an application with all its data",
                 .footer = "If the command is interrupted, repeat it.\n"
                           "Example: asterias app delete shop --yes",
                 .changes = true,
                 .parameters = deletion_parameters(),
                 .handler = application::erase,
                 .run = run_deletion}}};
}

}  // namespace asterias::app
