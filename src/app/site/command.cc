// asterias site: pairs a cluster with a standby site, shows its lag, and switches their roles.
#include <cstdio>
#include <iostream>
#include <unistd.h>

#include "app/admin/administrator.h"
#include "app/admin/invocation.h"
#include "base/text.h"
#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/console/text_file.h"
#include "core/site/limits.def"
#include "core/site/phase.h"
#include "core/stream/types.h"
#include "service/cluster/services.h"
#include "service/site/driver.h"
#include "tool/sql/founding.h"
#include "tool/sql/revive.h"
#include "wire/admin/findings.h"
#include "wire/admin/status.h"
#include "wire/errors/kinds.h"

namespace asterias::app {
namespace {

// What `asterias site` does in the command line. Threading: one thread.

using admin::Site;
using site::Phase;

constexpr Duration kSiteLook = milliseconds(50);
constexpr size_t kAuthorityBytesMost = size_t{32} * 1024;

bool is_in(const Site& status, Phase phase) { return status.phase == word_of(phase); }

std::string lag_text(const Site& status) {
    if (!status.lag_ms)
        return "no complete copy yet; " + size_text(status.copied_bytes) + " copied, " +
               count_text(status.groups_to_copy, "group") + " left";
    return std::to_string(*status.lag_ms) + " ms; it has all writes up to " +
           utc_text(static_cast<uint64_t>(status.moment_ms.value_or(0)));
}

std::string peer_text(const admin::SitePeer& peer) {
    std::string where = join_text(peer.addresses, ",");
    if (peer.answers) return where + " (" + peer.phase.value_or("answers") + ")";
    if (!peer.silent_ms) return where;
    return where + ", no answer for " + std::to_string(*peer.silent_ms / 1000) + " s" +
           (peer.error ? " (" + *peer.error + ")" : "");
}

std::string site_text(const Site& status) {
    if (!status.peer && is_in(status, Phase::Serving))
        return status.invites
                   ? "This cluster waits for the standby that has its token.\n"
                   : "This cluster has no second site. To add one, run asterias site invite\n";
    std::vector<std::vector<std::string>> rows{{"role", status.role + " (" + status.phase + ")"},
                                               {"promotions", std::to_string(status.epoch)}};
    if (status.peer) rows.push_back({"other site", peer_text(*status.peer)});
    if (is_in(status, Phase::Following) ||
        (status.peer && status.peer->phase == word_of(Phase::Following)))
        rows.push_back({"lag of the standby", lag_text(status)});
    if (status.wants_switch) rows.push_back({"switch", "in progress"});
    if (status.switch_failure) rows.push_back({"last switch", *status.switch_failure});
    if (status.waits_for) rows.push_back({"waits for", *status.waits_for});
    if (status.peer_may_write) rows.push_back({"warning", "the old primary may still take writes"});
    if (status.diverged) rows.push_back({"warning", "the sites have different histories"});
    if (status.lacks_schedule)
        rows.push_back({"backups", "only the other site has a schedule, which rests at a standby"});
    return table_text(rows);
}

std::expected<Site, int> ask_site(Invocation& call) {
    return admin::from_text<Site>(TRY(call.ask(Arguments())));
}

std::expected<void, int> confirm_loss(const Invocation& call, const std::string& loss) {
    if (call.arguments.flag("yes")) return {};
    if (call.caller.json || ::isatty(STDIN_FILENO) != 1)
        return std::unexpected(
            call.caller.fail(kUsage, "nothing was changed. " + loss + " To confirm, add --yes"));
    std::fprintf(stderr, "%s\nTo confirm, type yes: ", loss.c_str());
    std::string typed;
    std::getline(std::cin, typed);
    if (typed == "yes") return {};
    return std::unexpected(call.caller.fail(kRefused, "nothing was changed"));
}

// Polls until the site is in `goal`, and reports what it waits for meanwhile.
std::expected<Site, int> await_phase(Invocation& call, Phase goal) {
    Site status;
    std::string reported;
    const auto judge = [&](const json::Value& reply) -> std::optional<int> {
        status = admin::from_json<Site>(reply);
        if (is_in(status, goal)) return kDone;
        if (is_in(status, Phase::Following) && !status.wants_switch && status.switch_failure)
            return call.caller.fail(
                kFailed, "the sites keep their roles, because " + *status.switch_failure);
        if (status.waits_for && std::exchange(reported, *status.waits_for) != *status.waits_for)
            call.caller.tell("waiting: " + reported);
        return std::nullopt;
    };
    const auto ended = call.follow(Arguments(), {.pause = kSiteLook}, judge);
    if (!ended)
        return std::unexpected(call.caller.fail(
            ended.error().exit_code,
            ended.error().why + ". The change goes on. Run the command again to follow it"));
    if (*ended != kDone) return std::unexpected(*ended);
    return status;
}

std::expected<stream::Moment, int> ask_promoted_moment(Invocation& call) {
    Arguments query;
    query.values["op"] = "moment";
    const std::string body = TRY(call.body_of(call.submit(query)));
    const auto bytes = json::from_base64(json::parse_or_null(body).string("moment"));
    auto moment = stream::decode<stream::Moment>(Bytes::copy(bytes.value_or("")));
    if (!moment) return std::unexpected(call.caller.fail(kFailed, moment.error().context));
    return std::move(*moment);
}

// A switch stops PostgreSQL at the primary, so this site has to be able to start it. An operator
// who may not see the servers can still switch.
void check_postgres(const Invocation& call, admin::Plan& plan) {
    const Caller caller{call.caller.command, call.caller.flag, false};
    AccessOptions access;
    access.nodes = call.address().describe();
    auto jobs = JobClient::make(access, caller);
    if (!jobs) return;
    sql::Site here(std::move(*jobs), caller);
    const auto servers = here.try_servers();
    // A standby refuses to create the keyspace of the names, without which there is no server.
    if (!servers && errors::is(servers.error().context, errors::ReadOnly)) return;
    if (!servers) return caller.tell("PostgreSQL was not checked: " + servers.error().context);
    std::vector<std::string> names;
    for (const sql::Server& server : servers->all()) {
        if (server.is_dropped()) continue;
        names.push_back(server.name);
        if (const auto bases = here.backups(server.name); bases && bases->empty())
            plan.obstacles.push_back("the PostgreSQL server " + server.name +
                                     " has no base backup here yet. Run asterias sql backup " +
                                     server.name + " at the primary, or add --allow-missing");
    }
    if (names.empty()) return;
    plan.steps.push_back("move these PostgreSQL servers here: " + join_text(names, ", "));
    const auto nodes = here.nodes();
    if (const std::string lack = nodes ? sql::lack_of_nodes(*nodes) : ""; !lack.empty())
        plan.obstacles.push_back("this site cannot run PostgreSQL, because " + lack +
                                 ", or add --allow-missing");
}

// An operator who may not see the findings can still switch.
void check_damage(const Invocation& call, admin::Plan& plan) {
    const auto answer = http_ask(call.address(), "GET", "/v1/why", seconds(10));
    if (!answer || answer->code != 200)
        return call.caller.tell("this site was not checked for damaged data");
    const auto diagnosis = admin::from_text<admin::Diagnosis>(answer->body);
    for (const admin::Finding& finding : diagnosis.findings)
        if (finding.is(admin::FindingCode::ValuesLost))
            plan.obstacles.push_back("at this site, " + finding.what +
                                     ". Set the standby up again, or add --allow-missing");
}

std::expected<void, int> check_promotion(Invocation& call, const Site& status, bool was_primary) {
    if (was_primary)
        return pass_plan(
            call,
            {.steps = {"start the PostgreSQL servers that the last promotion has not started"}});
    admin::Plan plan = TRY(ask_plan(call, "promote", {"force", "allow_missing"}));
    // A standby answers no read before it shows a moment.
    if (is_in(status, Phase::Following) && status.lag_ms && !status.wants_switch &&
        !call.arguments.flag("force") && !call.arguments.flag("allow_missing")) {
        check_postgres(call, plan);
        check_damage(call, plan);
    }
    return pass_plan(call, plan);
}

std::expected<int, int> promote_site(Invocation& call) {
    TRY(call.learn_nodes());
    Site status = TRY(ask_site(call));
    const bool was_primary = is_in(status, Phase::Serving) && status.epoch > 0;
    const bool force = call.arguments.flag("force");
    if (!force || call.arguments.flag("dry_run")) TRY(check_promotion(call, status, was_primary));
    if (force && is_in(status, Phase::Following))
        TRY(confirm_loss(call,
                         "The primary's writes after " +
                             (status.moment_ms ? utc_text(static_cast<uint64_t>(*status.moment_ms))
                                               : "the last moment of this standby") +
                             " will be lost."));
    if (const int64_t lag_ms = status.lag_ms.value_or(0); !force && !status.wants_switch &&
                                                          is_in(status, Phase::Following) &&
                                                          milliseconds(lag_ms) > site::kSilenceMax)
        call.caller.tell("the standby is " + std::to_string(lag_ms / 1000) +
                         " s behind, and no site takes writes until it has caught up. asterias "
                         "site cancel calls the switch off");
    if (!was_primary) {
        TRY(call.ask());
        status = TRY(await_phase(call, Phase::Serving));
    }
    const stream::Moment moment = TRY(ask_promoted_moment(call));
    if (!call.caller.json) {
        const std::string time = utc_text(static_cast<uint64_t>(moment.label_ms));
        std::printf(was_primary ? "This site is the primary already, since %s.\n"
                                : "This site is the primary. It has all writes up to %s.\n",
                    time.c_str());
        if (status.peer_may_write)
            std::puts("The old primary may still take writes. Keep clients away from it.");
        if (status.lacks_schedule)
            std::puts("This site has no scheduled backups. Run asterias backup schedule here.");
        std::fflush(stdout);
    }
    AccessOptions access;
    access.nodes = call.address().describe();
    const auto servers = sql::revive(access, call.caller, moment.wal);
    if (!servers) {
        call.caller.tell("PostgreSQL does not run yet. Run asterias site promote again");
        return servers.error();
    }
    if (call.caller.json)
        print_json(to_json(status)
                       .add("promoted_at_ms", moment.label_ms)
                       .add("sql_servers", json::Array::of(*servers)));
    else if (!servers->empty())
        std::printf("PostgreSQL runs again: %s.\n", join_text(*servers, ", ").c_str());
    return kDone;
}

std::expected<int, int> follow_site(Invocation& call) {
    if (call.arguments.flag("dry_run")) return run_check(call, {"force"});
    if (!call.arguments.flag("discard"))
        return call.caller.fail(kUsage,
                                "this deletes all data of this site, and copies that of the other "
                                "site. Writes that only this site has are lost. Add --discard");
    TRY(call.learn_nodes());
    const Site before = TRY(ask_site(call));
    if (before.role == "fenced" || (before.role == "standby" && before.diverged))
        TRY(confirm_loss(call, "Writes that only this site has will be lost."));
    TRY(call.ask());
    const Site status = TRY(await_phase(call, Phase::Following));
    if (call.caller.json)
        print_json(to_json(status));
    else
        std::puts("This site is a standby. asterias site shows how far its copy is.");
    return kDone;
}

int exit_code_in(const std::expected<int, int>& outcome) {
    return outcome ? *outcome : outcome.error();
}

Result<site::Driver::Places> places_in(const Arguments& arguments) {
    site::Driver::Places places{.authority = arguments.text("ca")};
    places.own = TRY(site::read_addresses(arguments.text("address")));
    places.peer = TRY(site::read_addresses(arguments.text("peer_address")));
    return places;
}

// The references outlive the task.
port::Task<Result<admin::Plan>> plan_of(const AdminTarget& target, const Arguments& arguments) {
    const bool force = arguments.flag("force"), promotes = arguments.op() == "promote";
    if (arguments.op() == "follow") co_return co_await target.site->check_following(force);
    const bool needs_all = !arguments.flag("allow_missing");
    admin::Plan plan;
    if (promotes) plan = CO_TRY(co_await target.site->check_promotion(force, needs_all));
    // Both steps rely on this site alone. A switch that has begun must be able to end.
    const site::State state = site::state_of(*target.access.catalogue());
    const site::Role& role = state.role;
    const bool begins = promotes ? role.phase == Phase::Following && !role.wants_switch
                                 : role.phase == Phase::Serving && state.is_paired();
    if (force || !needs_all || !begins) co_return plan;
    if (const std::string doubt = co_await target.cluster.assessor().doubt(); !doubt.empty())
        plan.obstacles.push_back("this site may not have all its data (" + doubt +
                                 "). Run asterias why, or add " +
                                 (promotes ? "--allow-missing" : "--force"));
    co_return plan;
}

AdminReply check_site(const AdminTarget& target, const Arguments& arguments) {
    const Arguments order = CO_TRY(checked_arguments(arguments, {"promote", "follow"}));
    co_return json_or_error(co_await plan_of(target, order));
}

AdminReply answer_site(const AdminTarget& target, const Arguments& arguments) {
    site::Driver& driver = *target.site;
    const std::string op = arguments.op();
    const bool force = arguments.flag("force");
    // The secret of the pair goes to the addresses that are set.
    if (op == "set") CO_TRY(expect_administrator(*target.viewer, "changing the link"));
    if (op == "follow" && !arguments.flag("discard"))
        co_return fail(Errc::InvalidArgument, "this deletes all data here, so it needs discard=1");
    const site::Driver::Places places = CO_TRY(places_in(arguments));
    CO_TRY(expect_no_dry_run(arguments));
    if (op == "follow" || op == "remove" || (op == "promote" && !force)) {
        const admin::Plan plan = CO_TRY(co_await plan_of(target, arguments));
        CO_TRY(plan.verdict());
    }
    Result<> done;
    if (op == "set") done = co_await driver.set(places);
    if (op == "promote") done = co_await driver.promote(force);
    if (op == "cancel") done = co_await driver.cancel();
    if (op == "follow") done = co_await driver.follow_anew();
    if (op == "remove") done = co_await driver.remove(force);
    if (!done) co_return std::unexpected(done.error());
    const admin::Site status = co_await driver.status();
    co_return to_json(status);
}

AdminReply answer_invite(const AdminTarget& target, const Arguments& arguments) {
    CO_TRY(expect_administrator(*target.viewer, "inviting a standby"));
    const site::Driver::Places places = CO_TRY(places_in(arguments));
    const auto token = CO_TRY(co_await target.site->invite(places));
    co_return json::Object().add("token", token);
}

AdminReply answer_moment(const AdminTarget& target, const Arguments&) {
    const auto moment = CO_TRY(co_await target.site->promoted_moment());
    co_return json::Object().add("moment", json::to_base64(stream::encode(moment).view()));
}

Parameter site_flag(std::string name, std::string help, bool local = false) {
    return {.name = std::move(name),
            .type = Parameter::Type::Flag,
            .help = std::move(help),
            .local = local};
}

void print_site(const json::Value& reply, const Arguments&) {
    std::fputs(site_text(admin::from_json<Site>(reply)).c_str(), stdout);
}

// For `site invite` and `site set`, which read the file of --ca-file.
int run_site_places(Invocation& call) {
    if (const std::string path = call.arguments.text("ca_file"); !path.empty()) {
        std::string pem = read_text_file(path).value_or("");
        if (pem.size() > kAuthorityBytesMost || !pem.contains("BEGIN CERTIFICATE") ||
            pem.contains("PRIVATE KEY"))
            return call.caller.fail(kUsage,
                                    "--ca-file takes a readable PEM file of up to 32 KiB "
                                    "that has certificates and no key, not " +
                                        path);
        call.arguments.values["ca"] = std::move(pem);
    }
    const auto body = TRY_OR_EXIT(call.ask());
    const json::Value reply = json::parse_or_null(body);
    if (call.caller.json) {
        std::fputs(body.c_str(), stdout);
    } else if (reply.has("token")) {
        call.caller.tell(
            "at the other site, run asterias init --standby TOKEN. Keep the token "
            "secret, because it gives a copy of all data");
        std::puts(reply.string("token").c_str());
    } else {
        print_site(reply, call.arguments);
    }
    return kDone;
}

std::vector<Operation> pairing_operations() {
    const Parameter address{.name = "address",
                            .help =
                                "Addresses at which the other site reaches the HTTP ports of "
                                "this one, with commas; by default, those of the nodes"};
    const Parameter ca_file{.name = "ca_file",
                            .help =
                                "Authority that has signed the tls-cert of this site (PEM "
                                "file); by default, one that the system trusts",
                            .local = true};
    const Parameter ca{
        .name = "ca", .help = "The content of --ca-file", .secret = true, .http_only = true};
    return {
        {.name = "invite",
         .help = "Print the token with which asterias init --standby makes a standby of this site",
         .footer = "Example: asterias site invite",
         .changes = true,
         .parameters = {address, ca_file, ca},
         .handler = answer_invite,
         .run = run_site_places},
        {.name = "set",
         .help = "Change how the two sites reach each other",
         .footer = "Example: asterias site set --peer-address 10.1.0.1:8080,10.1.0.2:8080",
         .changes = true,
         .parameters = {address,
                        {.name = "peer_address",
                         .help = "Addresses to try for the other site, until it reports its own"},
                        ca_file,
                        ca},
         .handler = answer_site,
         .run = run_site_places},
        {.name = "remove",
         .help = "At the primary: forget the other site",
         .footer = "Example: asterias site remove",
         .changes = true,
         .parameters = {site_flag(
             "force", "Also if the other site may take writes, or this site lacks data")},
         .handler = answer_site,
         .print = print_site}};
}

int run_site_promote(Invocation& call) { return exit_code_in(promote_site(call)); }

int run_site_follow(Invocation& call) { return exit_code_in(follow_site(call)); }

std::vector<Operation> switching_operations() {
    const Parameter yes = site_flag("yes", "Do not ask before writes are given up", true);
    return {
        {.name = "promote",
         .help = "At the standby: switch the roles of the sites, without losing a write",
         .footer = "Example: asterias site promote",
         .changes = true,
         .parameters =
             {site_flag("force", "The primary is lost: give up its last writes"),
              site_flag(
                  "allow_missing",
                  "Switch although this site lacks master keys or data, or cannot run PostgreSQL"),
              yes, dry_run_parameter(), timeout_parameter()},
         .handler = answer_site,
         .run = run_site_promote},
        {.name = "cancel",
         .help = "Call off a planned switch that has not ended",
         .footer = "Example: asterias site cancel",
         .changes = true,
         .handler = answer_site,
         .print = print_site},
        {.name = "follow",
         .help = "Copy the primary anew, after a forced promotion or at a diverged standby",
         .footer = "Example: asterias site follow --discard",
         .changes = true,
         .parameters = {site_flag("discard", "Delete the data of this site, and copy it again"),
                        site_flag("force", "Also if the other site lacks some of its data"), yes,
                        dry_run_parameter(), timeout_parameter()},
         .handler = answer_site,
         .run = run_site_follow},
        check_operation(check_site, {"promote", "follow"}),
        {.name = "moment",
         .help = "Return the moment of the last promotion, with the last WAL of PostgreSQL",
         .changes = true,
         .http_only = true,
         .handler = answer_moment}};
}

}  // namespace

AdminCommand site_command() {
    AdminCommand command{
        .name = "site",
        .help = "Show the role of this site and the lag of its standby, and switch the sites",
        .footer = "Example: asterias site",
        .operations = {{.handler = answer_site, .print = print_site},
                       {.name = "status",
                        .help = "Show the role of this site, and the lag of the standby",
                        .footer = "Example: asterias site status",
                        .handler = answer_site,
                        .print = print_site}}};
    for (const auto& more : {pairing_operations(), switching_operations()})
        command.operations.insert(command.operations.end(), more.begin(), more.end());
    return command;
}

}  // namespace asterias::app
