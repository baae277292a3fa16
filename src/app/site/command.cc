// asterias site: pairs a cluster with a standby site, shows its lag, and switches their roles.
#include "app/admin/administrator.h"
#include "app/admin/check/dry_run.h"
#include "app/site/operator.h"
#include "core/stream/codec.h"
#include "service/site/driver.h"

namespace asterias::app {
namespace {

Result<site::Driver::Places> places_in(const Arguments& arguments) {
    site::Driver::Places places{.authority = arguments.text("ca")};
    places.own = TRY(site::read_addresses(arguments.text("address")));
    places.peer = TRY(site::read_addresses(arguments.text("peer_address")));
    return places;
}

// The references outlive the task.
port::Task<Result<admin::Plan>> plan_of(site::Driver& driver, const Arguments& arguments) {
    if (arguments.op() == "follow") co_return co_await driver.check_following();
    co_return co_await driver.check_promotion(arguments.flag("force"),
                                              !arguments.flag("allow_missing"));
}

AdminReply check_site(const AdminTarget& target, const Arguments& arguments) {
    const Arguments order = CO_TRY(checked_arguments(arguments, {"promote", "follow"}));
    co_return json_or_error(co_await plan_of(*target.site, order));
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
    if (op == "follow" || (op == "promote" && !force)) {
        const admin::Plan plan = CO_TRY(co_await plan_of(driver, arguments));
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
    const auto token = co_await target.site->invite(places);
    if (!token) co_return std::unexpected(token.error());
    co_return json::Object().add("token", *token);
}

AdminReply answer_moment(const AdminTarget& target, const Arguments&) {
    const auto moment = co_await target.site->promoted_moment();
    if (!moment) co_return std::unexpected(moment.error());
    co_return json::Object().add("moment", json::to_base64(stream::encode(*moment).view()));
}

Parameter site_flag(std::string name, std::string help, bool local = false) {
    return {.name = std::move(name),
            .type = Parameter::Type::Flag,
            .help = std::move(help),
            .local = local};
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
         .parameters = {site_flag("force", "Also if the other site may take writes")},
         .handler = answer_site,
         .print = print_site}};
}

std::vector<Operation> switching_operations() {
    const Parameter yes = site_flag("yes", "Do not ask before writes are given up", true);
    return {
        {.name = "promote",
         .help = "At the standby: switch the roles of the sites, without losing a write",
         .footer = "Example: asterias site promote",
         .changes = true,
         .parameters =
             {site_flag("force", "The primary is lost: give up its last writes"),
              site_flag("allow_missing",
                        "Switch although this site lacks master keys, or cannot run PostgreSQL"),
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
                        yes, dry_run_parameter(), timeout_parameter()},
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
