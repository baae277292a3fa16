// Users and their permissions. They are read from this node's directory, and changed with ACL.
#include <algorithm>

#include "base/ascii.h"
#include "core/users/peers.h"
#include "core/users/rabbitmq.h"
#include "core/users/roles.h"
#include "core/users/rules.h"
#include "edge/management/handlers.h"
#include "edge/shared/api.h"
#include "facet/rights/check.h"

namespace asterias::edge_management {
namespace {

constexpr std::string_view kAdministrator = "administrator";

edge::DirectoryPtr directory_of(const Visit& visit) {
    const edge::Guard* guard = visit.gateway.options.guard;
    return guard ? guard->directory() : nullptr;
}

// The user `default` stands for clients without a password, unless it is stored.
// An administrator of RabbitMQ sees only the users of RabbitMQ.
bool is_listed(const Visit& visit, const edge::Directory& known, const edge::Account& account) {
    return (account.is_stored() || account.name != users::kDefault) &&
           (visit.user().is_administrator() || account.name == visit.user().name ||
            known.is_of_peers(account, users::Peer::RabbitMq));
}

Checked<edge::AccountPtr> find_account(const Visit& visit, std::string_view name) {
    const edge::DirectoryPtr known = directory_of(visit);
    edge::AccountPtr account = known ? known->find(name) : nullptr;
    if (!account || !is_listed(visit, *known, *account)) return not_found();
    return account;
}

// A directory is immutable, so it can be walked across turns.
Job<> each_account(Visit& visit, std::function<Checked<>(const edge::Account&)> take) {
    const edge::DirectoryPtr known = directory_of(visit);
    if (!known) co_return Checked<>();
    for (const auto& [name, account] : known->accounts()) {
        if (is_listed(visit, *known, *account)) CO_TRY(take(*account));
        if (visit.is_tired()) co_await visit.rest();
    }
    co_return Checked<>();
}

bool has_role(const users::User& user, std::string_view role) {
    return std::ranges::count(user.roles, role, &users::Binding::role) > 0;
}

bool has_admin_role(const users::User& user) {
    return has_role(user, "admin") || has_role(user, users::kRabbitMqAdmin);
}

// RabbitMQ could not check a hash of another kind, so only one that came from it is shown.
json::Object user_row(const edge::Account& account) {
    std::string algorithm = "sha256", hash;
    for (std::string_view stored : account.user.passwords)
        if (take_prefix(stored, "rabbitmq-")) {
            algorithm = http::cut(stored, "$");
            hash = users::unescaped(http::cut(stored, ","));
        }
    Words tags = account.user.tags;
    if (has_admin_role(account.user) && std::ranges::count(tags, kAdministrator) == 0)
        tags.emplace_back(kAdministrator);
    json::Object row;
    row.add("name", account.name).add("password_hash", hash);
    row.add("hashing_algorithm", "rabbit_password_hashing_" + algorithm);
    // RabbitMQ has no disabled users, but one that may have no connections is as good.
    json::Object limits;
    if (!account.user.enabled || account.user.connections_max != 0)
        limits.add("max-connections", account.user.enabled ? account.user.connections_max : 0);
    row.add("tags", json::Array::of(tags)).add("limits", limits);
    return row;
}

bool is_about_topics(const Visit& visit) {
    const std::string path = http::percent_decoded(visit.request.path).value_or("");
    return path.starts_with("/api/topic-permissions") || path.ends_with("/topic-permissions");
}

// Takes only those of the virtual host of the path, if it has one.
Checked<> permissions_of(const Visit& visit, const edge::Account& account, bool of_topics,
                         const TakeObject& take) {
    const auto offer = [&](const auto& one, json::Object row) {
        if (visit.vhost && *visit.vhost != one.host) return Checked<>();
        row.add("user", account.name)
            .add("vhost", one.host)
            .add("write", one.write)
            .add("read", one.read);
        return take(account.name, row);
    };
    if (of_topics)
        for (const users::TopicPermission& one : account.user.topic_permissions)
            TRY(offer(one, json::Object().add("exchange", one.exchange)));
    else
        for (const users::Permission& one : account.user.permissions)
            TRY(offer(one, json::Object().add("configure", one.configure)));
    return {};
}

// Requires: the path has a virtual host and a user.
Checked<std::vector<json::Object>> named_permissions(const Visit& visit) {
    const edge::AccountPtr account = TRY(find_account(visit, visit.names[0]));
    std::vector<json::Object> rows;
    TRY(permissions_of(visit, *account, is_about_topics(visit),
                       [&rows](std::string_view, const json::Object& row) {
                           rows.push_back(row);
                           return Checked<>();
                       }));
    if (rows.empty()) return not_found();
    return rows;
}

}  // namespace

Job<Response> who_am_i(Visit& visit) {
    const edge::User& user = visit.user();
    Words tags = user.account ? user.account->user.tags : Words();
    for (std::string& tag : visit.standing.tags())
        if (std::ranges::count(tags, tag) == 0) tags.push_back(std::move(tag));
    co_return single(
        visit, json::Object().add("name", user.shown_name()).add("tags", json::Array::of(tags)));
}

bool is_tagged_administrator(const Visit& visit, std::string_view name) {
    const edge::AccountPtr account = find_account(visit, name).value_or(nullptr);
    return account && has_role(account->user, users::kRabbitMqAdmin) &&
           std::ranges::count(account->user.tags, kAdministrator) > 0;
}

Job<> each_user(Visit& visit, TakeObject take) {
    co_return co_await each_account(visit, [&take](const edge::Account& account) {
        return take(account.name, user_row(account));
    });
}

Job<Response> list_users(Visit& visit) {
    Listing listing = CO_TRY(Listing::of(visit));
    const bool wants_all = !visit.request.path.contains("without");
    CO_TRY(co_await each_account(visit, [&](const edge::Account& account) {
        const bool fits = wants_all || account.user.permissions.empty();
        return fits && listing.admit(account.name) ? listing.add(user_row(account)) : Checked<>();
    }));
    co_return co_await listing.finish();
}

Job<Response> get_user(Visit& visit) {
    const edge::AccountPtr account = CO_TRY(find_account(visit, visit.names[0]));
    co_return single(visit, user_row(*account));
}

// As in RabbitMQ, a request without a password removes the user's password.
Job<Response> put_user(Visit& visit) {
    const json::Value body = CO_TRY(visit.body());
    if (!body.has("tags")) co_return bad_request("tags_not_present");
    const edge::AccountPtr before = find_account(visit, visit.names[0]).value_or(nullptr);
    if (const auto servers = before ? users::servers_of(directory_of(visit)->table(), before->user,
                                                        rights::vocabulary())
                                    : std::nullopt;
        servers && !servers->empty() && !servers->contains("RabbitMQ"))
        co_return bad_request("a user of " + std::string(*servers->begin()) +
                              " has this name, and this password would reach its data");
    api::Words rules{"resetpass", "resettags"};
    if (!before) rules.emplace_back("on");
    const std::string password = body.string("password"), hash = body.string("password_hash");
    if (!password.empty() && !hash.empty())
        co_return bad_request("both_password_and_password_hash_are_provided");
    if (!password.empty()) rules.emplace_back(">" + password);
    if (!hash.empty()) {
        auto rule = users::rabbitmq_hash_rule(body.string("hashing_algorithm"), hash);
        if (!rule) co_return bad_request(rule.error().context);
        rules.emplace_back(*rule);
    }
    const Words tags = tags_in(body);
    for (const std::string& tag : tags)
        rules.emplace_back(users::tag_rule(tag));
    // Both roles are shown as this tag.
    const bool administers = std::ranges::count(tags, kAdministrator) > 0;
    if (administers && !(before && has_admin_role(before->user)))
        rules.emplace_back("role=" + std::string(users::kRabbitMqAdmin));
    for (const std::string_view role : {std::string_view("admin"), users::kRabbitMqAdmin})
        if (!administers && before && has_role(before->user, role))
            rules.emplace_back("-role=" + std::string(role));
    CO_TRY(co_await visit.run(api::AclSetUser{visit.names[0], std::move(rules)}));
    co_return created_or_kept(!before);
}

Job<Response> delete_user(Visit& visit) {
    CO_TRY(find_account(visit, visit.names[0]));
    CO_TRY(co_await visit.run(api::AclDelUser{{visit.names[0]}}));
    co_return no_content();
}

Job<Response> delete_users(Visit& visit) {
    const json::Value body = CO_TRY(visit.body());
    CO_TRY(require(body, {"users"}));
    api::AclDelUser command;
    for (const json::Value& name : body.array("users"))
        command.users.emplace_back(name.text.view());
    if (!command.users.empty()) CO_TRY(co_await visit.run(command));
    co_return no_content();
}

Job<> each_permission(Visit& visit, bool of_topics, TakeObject take) {
    co_return co_await each_account(visit, [&](const edge::Account& account) {
        return permissions_of(visit, account, of_topics, take);
    });
}

Job<Response> list_permissions(Visit& visit) {
    Listing listing = CO_TRY(Listing::of(visit));
    const TakeObject add = std::bind_front(&Listing::offer, &listing);
    if (visit.names.empty()) {
        CO_TRY(co_await each_permission(visit, is_about_topics(visit), add));
    } else {
        const edge::AccountPtr account = CO_TRY(find_account(visit, visit.names[0]));
        CO_TRY(permissions_of(visit, *account, is_about_topics(visit), add));
    }
    co_return co_await listing.finish();
}

Job<Response> get_permission(Visit& visit) {
    const std::vector<json::Object> rows = CO_TRY(named_permissions(visit));
    if (!is_about_topics(visit)) co_return single(visit, rows[0]);
    co_return edge_http::json_response(json::Array::of(rows).text());
}

// Permissions only add to what roles and rules allow.
static bool has_all_queues_anyway(const users::Rights& rights, const std::string& host) {
    const Bytes names = queue::Name{host, ""}.full();
    return std::ranges::any_of(rights.grants(), [&](const users::Grant& grant) {
        return grant.peer() == users::Peer::None &&
               grant.runs(std::to_underlying(resp::CommandId::QueueTake)) &&
               grant.covers(users::Space::Queue, users::kReadWrite, names.view());
    });
}

Job<Response> put_permission(Visit& visit) {
    const json::Value body = CO_TRY(visit.body());
    const std::string &host = visit.names[0], &name = visit.names[1];
    const bool of_topics = is_about_topics(visit);
    CO_TRY(require(body, {of_topics ? "exchange" : "configure", "write", "read"}));
    const Checked<> exists = co_await check_vhost(visit, host);
    if (!exists && exists.error().status != 404) co_return std::unexpected(exists.error());
    const Checked<edge::AccountPtr> account = find_account(visit, name);
    if (!exists || !account) co_return bad_request("vhost_or_user_not_found");
    const users::User& user = (*account)->user;
    const bool is_new =
        of_topics
            ? std::ranges::count(user.topic_permissions, host, &users::TopicPermission::host) == 0
            : std::ranges::count(user.permissions, host, &users::Permission::host) == 0;
    const std::string write = body.string("write"), read = body.string("read");
    const auto is_all = [](std::string_view pattern) {
        return pattern == ".*" || pattern == "^.*$";
    };
    if (!(is_all(write) && is_all(read) && (of_topics || is_all(body.string("configure")))) &&
        has_all_queues_anyway((*account)->rights, host))
        co_return bad_request(
            "these permissions would limit nothing, because the roles or rules of " + name +
            " cover all queues of the vhost; remove them with asterias user set");
    const std::string rule =
        of_topics
            ? users::describe(users::TopicPermission{host, body.string("exchange"), write, read})
            : users::describe(users::Permission{host, body.string("configure"), write, read});
    CO_TRY(co_await visit.run(api::AclSetUser{name, {rule}}));
    co_return created_or_kept(is_new);
}

Job<Response> delete_permission(Visit& visit) {
    CO_TRY(named_permissions(visit));
    const std::string host = visit.vhost.value_or("");
    std::optional<std::string_view> exchange;
    if (visit.names.size() > 1) exchange = visit.names[1];
    const std::string rule = is_about_topics(visit)
                                 ? users::topic_permission_removal(host, exchange)
                                 : users::permission_removal(host);
    CO_TRY(co_await visit.run(api::AclSetUser{visit.names[0], {rule}}));
    co_return no_content();
}

}  // namespace asterias::edge_management
