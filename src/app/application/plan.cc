#include "app/application/plan.h"

#include "base/text.h"
#include "core/users/application.h"
#include "core/users/owners/grants.h"
#include "edge/application/buckets.h"
#include "facet/file/limits.def"
#include "facet/queue/api.h"
#include "port/co_try.h"
#include "wire/admin/plan.h"

namespace asterias::app::application {
namespace {

using edge_application::AdminRunner, edge_application::Owner, edge_application::Words;

// An application would own these things, and asterias app delete would delete them.
port::Task<Result<Words>> things_of(AdminRunner& admin_runner, Owner owner) {
    const auto found = CO_TRY(co_await edge_application::measure(admin_runner, owner));
    Words things;
    const auto host = co_await admin_runner.run(api::VhostGetMeta{owner.name});
    if (!host && host.error().code != Errc::NotFound) co_return std::unexpected(host.error());
    if (found.keys > 0) things.push_back("keys in the database " + std::to_string(owner.database));
    if (host) things.push_back("the virtual host " + owner.name);
    if (found.has_bucket) things.push_back("the bucket " + owner.name);
    if (found.topics > 0)
        things.push_back("the topics " + users::topic_prefix_of(owner.name) + "*");
    co_return things;
}

std::string first_of(const Words& all) {
    constexpr size_t kShown = 20;
    return without_controls(join_first(all, kShown));
}

}  // namespace

port::Task<Result<Plan>> plan_creation(AdminRunner& admin_runner, const users::Table& table,
                                       Owner owner, bool adopts) {
    Plan plan{.grants = grants_of(table, owner)};
    const auto others = CO_TRY(co_await edge_application::other_buckets(admin_runner, owner.name));
    if (others.count >= file::kBucketsMax)
        plan.obstacles.emplace_back(
            "the cluster has no room for another bucket; delete one (file-buckets-max)");
    if (adopts) co_return plan;
    // The patterns of an application would match these jobs and services of the cluster. Earlier
    // versions allowed both names, so such applications stay valid, and may be adopted again.
    if (owner.name == "sql-import" || owner.name == "consul")
        plan.obstacles.push_back("the name " + owner.name + " is reserved; choose another");
    const Words things = CO_TRY(co_await things_of(admin_runner, owner));
    if (!things.empty())
        plan.obstacles.push_back(
            "the cluster already has " + first_of(things) +
            "; choose another name, or add --adopt to give them to the application");
    if (!plan.grants.empty())
        plan.obstacles.push_back("other users would reach the application's data by " +
                                 first_of(plan.grants) +
                                 "; remove these rights, or add --adopt to keep them");
    if (!others.grants.empty())
        plan.obstacles.push_back("the application would reach other data by " +
                                 first_of(others.grants) +
                                 "; remove its name there, or add --adopt to allow that");
    co_return plan;
}

// A measurement reaches the groups that the deletion needs. A policy may deny it, but is deleted.
port::Task<Result<Plan>> plan_deletion(AdminRunner& admin_runner, const users::Table& table,
                                       Owner owner, WallTime now) {
    Plan plan{.grants = grants_of(table, owner)};
    const auto locked = co_await edge_application::locked_files(admin_runner, owner.name, now);
    const auto found = co_await edge_application::measure(admin_runner, owner);
    if (locked) plan.obstacles = *locked;
    if (!locked || (!found && found.error().code == Errc::Unavailable))
        plan.obstacles.push_back("some of its data cannot be reached now: " +
                                 (locked ? found.error() : locked.error()).context +
                                 ". Run asterias why");
    co_return plan;
}

Words grants_of(users::Table table, const Owner& owner) {
    return users::revoke_grants(table, owner.name, owner.database);
}

std::string refusal_of(const Words& obstacles) {
    return admin::Plan{.obstacles = obstacles}.verdict().error().context;
}

}  // namespace asterias::app::application
