// asterias secure: secures a running cluster, and admits machines to a secured cluster.
#include <algorithm>
#include <cstdio>

#include "app/admin/check/dry_run.h"
#include "app/admin/secure/options.h"
#include "app/admin/secure/steps.h"
#include "app/config/load.h"
#include "core/site/phase.h"
#include "core/trust/trust.h"
#include "core/users/section.h"
#include "edge/shared/guard.h"
#include "facet/rights/check.h"
#include "service/cluster/services.h"

namespace asterias::app {
namespace {

// Clients without a password keep their access to data until the cluster is fully secured.
Result<catalogue::Catalogue> with_administrator(const catalogue::Catalogue& now,
                                                const std::string& name, const std::string& hash) {
    if (users::has_stored_users(now))
        return fail(Errc::Conflict, "the cluster has users already. Use asterias user add");
    const Bytes first = TRY(users::first_administrator(name, hash, users::Guests::Data));
    users::Table table = TRY(users::decode_table(now.section(catalogue::Section::Users)));
    table.users = TRY(users::decode_table(first)).users;
    table.users[name].serial = ++table.last_serial;
    table.guests = std::max(table.guests, users::Guests::Data);
    return users::with_users(now, std::move(table));
}

Result<catalogue::Catalogue> closed_to_guests(const AdminTarget& target,
                                              const catalogue::Catalogue& now) {
    catalogue::Catalogue next = TRY(users::without_guests(now));
    const users::Table before = TRY(users::decode_table(now.section(catalogue::Section::Users)));
    const users::Table after = TRY(users::decode_table(next.section(catalogue::Section::Users)));
    const edge::DirectoryPtr known = target.guard.directory();
    users::UserMap configured;
    for (const auto& [name, account] : known->accounts())
        if (target.settings.settings.users.contains(name)) configured[name] = account->user;
    const auto stays =
        users::check_administrator_stays(before, after, {rights::vocabulary(), configured, 0});
    if (!stays && !before.paging.ids.empty())
        return fail(Errc::Conflict,
                    "nothing was done: no administrator with the role admin could log in "
                    "afterwards. In a cluster that has had more than 128 users, rules such as "
                    "+@all do not count. Add one first: asterias user add NAME --role admin");
    TRY(stays);
    return next;
}

Result<> expect_unconfigured(const AdminTarget& target, const std::string& name) {
    if (!target.settings.settings.users.contains(name)) return {};
    return fail(Errc::Conflict,
                "[users] has a user " + name + " already. Choose another name with --admin");
}

// Covers all steps of `asterias secure` or `asterias secure authority`.
AdminReply check_securing(const AdminTarget& target, const Arguments& arguments) {
    const std::string op =
        CO_TRY(checked_arguments(arguments, {"begin", "finish", "authority"})).op();
    const admin::Security state = co_await target.cluster.trust().survey();
    const node::CataloguePtr known = target.access.catalogue();
    const bool is_open = state.stage == "open", replaces = op == "authority";
    const bool finishes = op == "finish" && state.stage != "closed";
    admin::Plan plan;
    for (const admin::NodeSecurity& node : state.nodes)
        if (node.error && (replaces ? !arguments.flag("force") : is_open))
            plan.obstacles.push_back(
                state.lag_of(node) + ". Start that node, or remove it" +
                (replaces ? ". With --force, it gets the new CA when it is back" : ""));
        else if (node.error)
            plan.steps.push_back("wait, because " + state.lag_of(node));
    if (replaces) {
        if (is_open)
            plan.obstacles.emplace_back("this cluster is not secured. Run asterias secure first");
        if (site::is_standby(site::phase_of(*known)) && !arguments.flag("force"))
            plan.obstacles.emplace_back(
                "this site is a standby, and would return to the CA of its primary. Run the "
                "command at the primary. If the primary is lost, add --force");
        plan.steps = {
            "replace the CA, so that clients that trust only the present one cannot connect",
            "revoke the unused join tokens"};
        co_return to_json(plan);
    }
    if (is_open) {
        plan.require(trust::with_trust(*known, {.stage = trust::Stage::Mixed}));
        if (!known->section(catalogue::Section::Site).empty())
            plan.obstacles.emplace_back(
                "a pair of sites cannot be secured. First run asterias site remove at the primary");
        plan.steps.emplace_back("set up a CA, and turn on TLS between the nodes");
    }
    if (!users::has_stored_users(*known)) {
        const std::string name =
            arguments.has("admin") ? arguments.text("admin") : kFirstAdministrator;
        plan.require(expect_unconfigured(target, name));
        plan.require(users::first_administrator(name, std::string(64, '0')));
        plan.steps.push_back("add the administrator " + name);
    } else if (finishes) {
        plan.require(closed_to_guests(target, *known));
    }
    uint64_t plain_clients = 0;
    for (const admin::NodeSecurity& node : state.nodes)
        plain_clients += node.plain_clients;
    if (finishes)
        plan.steps.push_back(
            "close and refuse all connections without TLS or a login" +
            (plain_clients ? ". Clients without TLS: " + std::to_string(plain_clients) : ""));
    co_return to_json(plan);
}

// Both arguments outlive the task.
port::Task<Result<void>> add_administrator(const AdminTarget& target, const Arguments& arguments) {
    const auto name = CO_TRY(arguments.required("admin"));
    if (!runtime::parse_password_hash(arguments.body))
        co_return fail(Errc::InvalidArgument, "the body must be a hash of asterias user hash");
    CO_TRY(expect_unconfigured(target, name));
    CO_TRY(co_await target.access.change_catalogue(
        [&](const auto& now) { return with_administrator(now, name, arguments.body); }));
    co_return Result<void>{};
}

AdminReply answer_secure(const AdminTarget& target, const Arguments& arguments) {
    node::TrustKeeper& keeper = target.cluster.trust();
    const std::string op = arguments.op();
    CO_TRY(expect_no_dry_run(arguments));
    Result<void> done;
    if (op == "begin") done = co_await keeper.begin();
    if (op == "finish")
        done = co_await keeper.finish(
            [&target](const catalogue::Catalogue& now) { return closed_to_guests(target, now); });
    if (op == "administrator") done = co_await add_administrator(target, arguments);
    if (op == "authority") done = co_await keeper.replace_authority(arguments.body);
    if (op == "revoke") done = co_await keeper.revoke_tokens();
    if (!done) co_return std::unexpected(done.error());
    admin::Security state = co_await keeper.survey();
    state.has_users = users::has_stored_users(*target.access.catalogue());
    co_return to_json(state);
}

AdminReply answer_join_token(const AdminTarget& target, const Arguments& arguments) {
    const auto lifetime =
        CO_TRY(token_lifetime(arguments.has("ttl") ? arguments.text("ttl") : kUsualTokenLifetime));
    uint64_t nodes = 1;
    if (arguments.has("nodes")) nodes = CO_TRY(arguments.number("nodes"));
    if (nodes == 0) co_return fail(Errc::InvalidArgument, "nodes must be at least 1");
    co_return json_or_error(co_await target.cluster.trust().make_token(lifetime, nodes));
}

// Prints only the token to standard output, so that $(asterias secure token) works.
void print_join_token(const json::Value& reply, const Arguments& arguments) {
    const auto made = admin::from_json<admin::NewJoinToken>(reply);
    const std::string machines =
        made.nodes > 1 ? std::to_string(made.nodes) + " machines" : "One machine";
    std::fprintf(stderr,
                 "%s can join within %s: asterias serve --host ADDRESS --join %s "
                 "--join-token TOKEN\n",
                 machines.c_str(), arguments.text("ttl").c_str(), made.join.c_str());
    std::puts(made.token.c_str());
}

std::vector<Parameter> authority_parameters() {
    return {{.name = "ca_cert", .help = kCaCertHelp, .local = true},
            {.name = "ca_key", .help = kCaKeyHelp, .local = true},
            dry_run_parameter(),
            timeout_parameter("60", "Seconds to wait for the nodes at each step")};
}

Parameter administrator_parameter() {
    return {.name = "admin",
            .help = "Name of the first administrator, if the cluster stores no user yet",
            .fallback = kFirstAdministrator};
}

// Defines an HTTP-only operation, which the command line calls as a step of `asterias secure`.
Operation step(std::string name, std::string help, std::vector<Parameter> parameters = {}) {
    return {.name = std::move(name),
            .help = std::move(help),
            .changes = true,
            .http_only = true,
            .parameters = std::move(parameters),
            .handler = answer_secure};
}

Operation closing_operation() {
    std::vector<Parameter> parameters = authority_parameters();
    parameters.push_back({.name = "finish",
                          .type = Parameter::Type::Flag,
                          .help = "Close and refuse all connections without TLS or a login",
                          .local = true});
    parameters.push_back(administrator_parameter());
    parameters.back().local = true;
    return {.parameters = std::move(parameters), .handler = answer_secure, .run = run_secure};
}

}  // namespace

AdminCommand secure_command() {
    std::vector<Parameter> replacing = authority_parameters();
    replacing.push_back({.name = "force",
                         .type = Parameter::Type::Flag,
                         .help = "Proceed although nodes are down, or this site is a standby",
                         .local = true});
    return {
        .name = "secure",
        .help = "Secure a running cluster with TLS, join tokens and an administrator",
        .footer =
            "All nodes have to be up. Clients without TLS or a password keep working until "
            "--finish.\nExample: asterias secure --node 10.0.0.1:8080",
        .makes_profile = true,
        .patience = seconds(30),
        .operations = {
            closing_operation(),
            {.name = "status",
             .help = "Show how far the cluster is secured, and which nodes still have insecure "
                     "clients",
             .footer = "Example: asterias secure status",
             .handler = answer_secure,
             .print = print_security},
            step("begin", "Create a certificate authority, and let all ports accept TLS"),
            step("administrator", "Store the first user; the body is the hash of its password",
                 {administrator_parameter()}),
            step("finish", "Close and refuse all connections without TLS or a login"),
            check_operation(check_securing, {"begin", "finish", "authority"}),
            {.name = "token",
             .help = "Print a token with which machines can join, or replace a lost directory",
             .footer = "Example: asterias secure token --nodes 2 --ttl 10min",
             .changes = true,
             .parameters = {{.name = "ttl",
                             .help = "Time after which the token expires",
                             .fallback = kUsualTokenLifetime},
                            {.name = "nodes",
                             .type = Parameter::Type::Number,
                             .help = "Number of machines that the token admits; by default, one",
                             .most = static_cast<int>(trust::kTokensMax)}},
             .handler = answer_join_token,
             .print = print_join_token},
            {.name = "revoke",
             .help = "Revoke all join tokens that were not used yet",
             .footer = "Example: asterias secure revoke",
             .changes = true,
             .handler = answer_secure,
             .print = print_security},
            {.name = "authority",
             .help = "Replace the certificate authority (CA) with a new one, or with your own "
                     "(over HTTP: PEM in the body)",
             .footer = "Clients have to trust the new CA from then on. Unused join tokens are "
                       "revoked.\n"
                       "Example: asterias secure authority --ca-cert ca.crt --ca-key ca.key",
             .changes = true,
             .parameters = std::move(replacing),
             .handler = answer_secure,
             .run = run_replace_authority}}};
}

}  // namespace asterias::app
