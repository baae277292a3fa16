// Roles, users and applications.
#include <algorithm>

#include "app/apply/file.h"
#include "app/apply/owners.h"
#include "app/apply/postgresql.h"
#include "base/databases.h"
#include "base/text.h"
#include "client/console/text.h"
#include "client/login.h"
#include "client/reply_map.h"
#include "core/catalogue/applications.h"
#include "core/users/application.h"
#include "core/users/kafka.h"
#include "core/users/owners/grants.h"
#include "core/users/rabbitmq.h"
#include "core/users/roles.h"
#include "core/users/rules.h"
#include "facet/rights/check.h"
#include "runtime/epoll/password.h"

namespace asterias::app::apply {
namespace {

// Both replies name their next page in the same way.
Result<std::vector<json::Value>> all_rows(const Cluster& cluster, const std::string& command,
                                          std::string_view member) {
    std::vector<json::Value> rows;
    std::string after;
    do {
        const json::Value page = TRY(cluster.get(command, {{"after", after}}));
        rows.insert(rows.end(), page.array(member).begin(), page.array(member).end());
        after = page.string("next");
    } while (!after.empty());
    return rows;
}

template <typename Target>
Result<Target> with_text(Target target, const std::string& rules) {
    return users::with_rules(std::move(target),
                             TRY(users::join_selectors(users::split_rules(rules))),
                             rights::vocabulary());
}

Result<> edit_user(const Cluster& cluster, const Values& query, const Values& secrets = {}) {
    TRY(cluster.post("user", query, secrets));
    return {};
}

void check_role(const Kind&, const std::string& name, Object& role, Mistakes& mistakes) {
    passes(users::check_user_name(name), "", mistakes);
    if (std::ranges::count(users::kBuiltInRoles, name))
        mistakes.push_back({"", "this role is built in; choose another name"});
    if (const auto made = with_text(users::Selectors(1), role["rules"]);
        passes(made, "rules", mistakes))
        role.values["rules"] = users::describe(*made);
}

// The other ACLs follow from the names of applications.
Result<bool> has_chosen_acls(Cluster& cluster, std::span<const json::Value> stored) {
    std::set<users::Acl> implied;
    for (const auto& [name, login] : *TRY(cluster.present("user"))) {
        users::User user = TRY(with_text(users::User(), login["rules"]));
        users::follow_claims(name, {}, user, implied);
    }
    return std::ranges::any_of(stored, [&implied](const json::Value& text) {
        return std::ranges::none_of(
            implied, [&text](const users::Acl& acl) { return describe(acl) == text.text.view(); });
    });
}

Result<Objects> read_roles(const Kind&, Cluster& cluster) {
    Objects all;
    const json::Value reply = TRY(cluster.get("user", {{"limit", "1"}}));
    if (cluster.is_export() && TRY(has_chosen_acls(cluster, reply.array("acls"))))
        cluster.leave_out("Kafka's ACLs");
    if (!reply.array("quotas").empty()) cluster.leave_out("Kafka's quotas");
    for (const json::Value& row : reply.array("roles"))
        all[row.string("name")] = {.values = {{"rules", row.string("rules")}},
                                   .is_exported = !row.boolean("built_in")};
    return all;
}

Words roles_of(const Object& user) {
    Words roles = items_in(user["roles"]);
    for (std::string& role : roles)
        role = role.substr(0, role.find('~'));
    return roles;
}

Result<> find_role_obstacles(Cluster& cluster, const Change& change, Mistakes& obstacles) {
    if (change.wanted) return {};
    if (!change.present->is_exported) obstacles.push_back({"", "this role is built in"});
    for (const auto& [name, user] : *TRY(cluster.present("user"))) {
        const Object wanted = cluster.wanted("user", name),
                     &after = wanted.has("roles") ? wanted : user;
        if (std::ranges::count(roles_of(after), change.name) &&
            !std::ranges::count(cluster.deleted["user"], name))
            obstacles.push_back({"", "the user " + shown(name) + " still has this role"});
    }
    return {};
}

Result<> change_role(Cluster& cluster, const Change& change) {
    const Values query{{"op", "role"}, {"name", change.name}, {"remove", change.wanted ? "" : "1"}};
    return edit_user(cluster, query, change.wanted ? change.wanted->values : Values());
}

std::string with_prefix(const char* prefix, const std::string& list) {
    return join_text(items_in(list), "",
                     [prefix](const std::string& item) { return prefix + item; });
}

void check_login(Object& object, Mistakes& mistakes) {
    if (object.has("open-ports"))
        if (const auto made =
                with_text(users::User(), with_prefix(" open-port=", object["open-ports"]));
            passes(made, "open-ports", mistakes))
            object.values["open-ports"] = list_of(made->open_ports);
    if (object["password"].size() > runtime::kPasswordBytesMax)
        mistakes.push_back({"password", "a password has at most 1024 bytes"});
    if (object.has("access-key") != object.has("secret-key"))
        mistakes.push_back({"", "access-key and secret-key go together"});
    else if (object.has("access-key"))
        passes(users::check_given_key(object["access-key"], object["secret-key"]), "access-key",
               mistakes);
}

// A trial login would count as an attack, and fail for a user that is turned off.
Result<bool> has_password(Cluster& cluster, const std::string& name, const std::string& password,
                          bool may_have_others) {
    const resp::Value user = TRY(cluster.ask({"ACL", "GETUSER", name}));
    const std::vector<resp::Value>& hashes = part_of(user, "passwords").items;
    return (may_have_others || hashes.size() == 1) &&
           std::ranges::any_of(hashes, [&](const resp::Value& text) {
               const auto hash = runtime::parse_stored_hash(text.text.view());
               return hash && runtime::matches(*hash, password);
           });
}

Result<> compare_secrets(const Kind& kind, Cluster& cluster, Objects& all) {
    for (const auto& [name, wanted] : cluster.wanted(kind.name)) {
        if (!all.contains(name)) continue;
        Values& values = all[name].values;
        const bool overlaps = wanted["overlap"] == "1";
        if (wanted.has("password") &&
            TRY(has_password(cluster, name, wanted["password"], overlaps)))
            values["password"] = wanted["password"];
        if (wanted.has("password-hash")) {
            const resp::Value user = TRY(cluster.ask({"ACL", "GETUSER", name}));
            values["password-hash"] = join_text(part_of(user, "passwords").items, " ",
                                                [](auto& hash) { return hash.text.str(); });
        }
        if (!wanted.has("access-key")) continue;
        const json::Value keys = TRY(
            cluster.post("user", {{"op", "compare"}, {"name", name}, {"id", wanted["access-key"]}},
                         {{"secret", wanted["secret-key"]}}));
        values["access-key"] = list_of(keys.array("keys"));
        if (overlaps) values["access-key"] = keys.boolean("matches") ? wanted["access-key"] : "";
        if (keys.boolean("matches")) values["secret-key"] = wanted["secret-key"];
    }
    return {};
}

Result<> store_key(const Cluster& cluster, const Change& change) {
    const std::string id = (*change.wanted)["access-key"];
    if (change.changed.has("secret-key"))
        TRY(edit_user(cluster, {{"op", "key"}, {"name", change.name}, {"id", id}},
                      {{"secret", (*change.wanted)["secret-key"]}}));
    for (const std::string& other : items_in(change.present ? (*change.present)["access-key"] : ""))
        if (other != id)
            TRY(edit_user(cluster, {{"op", "key"}, {"name", change.name}, {"revoke", other}}));
    return {};
}

bool has_rule(const Object& user, std::string_view rule) {
    return std::ranges::count(users::split_rules(user["rules"]), rule) > 0;
}

void check_rights(Object& user, Mistakes& mistakes) {
    if (users::split_rules(user["roles"]) != items_in(user["roles"]))
        return mistakes.push_back({"roles", "a role has no space"});
    passes(with_text(users::User(), with_prefix(" role=", user["roles"])), "roles", mistakes);
    if (!user.has("rules")) return;
    if (has_rule(user, users::kAllData)) user.facts["all data"];
    const auto made = with_text(users::User(), user["rules"]);
    if (!passes(made, "rules", mistakes)) return;
    if (*made != users::User{.selectors = made->selectors,
                             .tags = made->tags,
                             .permissions = made->permissions,
                             .topic_permissions = made->topic_permissions})
        mistakes.push_back(
            {"rules", "rules takes only rights; logins, roles and limits have their own keys"});
    Words rules = users::rabbitmq_rules_of(*made);
    if (made->selectors != users::Selectors(1))
        rules.insert(rules.begin(), users::describe(made->selectors));
    user.values["rules"] = join_text(rules, " ");
}

void check_user(const Kind&, const std::string& name, Object& user, Mistakes& mistakes) {
    passes(users::check_user_name(name), "", mistakes);
    check_login(user, mistakes);
    check_rights(user, mistakes);
    if (user.has("password-hash") &&
        (user.has("password") || !runtime::parse_stored_hash(user["password-hash"])))
        mistakes.push_back({"password-hash",
                            "password-hash replaces password, and takes a hash of asterias user "
                            "hash, Redis, RabbitMQ or Mosquitto"});
    if (!user.has("subjects")) return;
    Words subjects = items_in(user["subjects"]);
    std::ranges::transform(subjects, subjects.begin(), users::subject_word);
    user.values["subjects"] = list_of(std::move(subjects));
}

// A user stays limited to the data of Redis, unless the file says data=all.
void keep_kind_of_data(Object& present, const Object& wanted) {
    if (!wanted.has("rules") || wanted.facts.contains("all data") ||
        !has_rule(present, users::kOnlyRedisData))
        return;
    present.facts["only redis"];
    Object limited{
        .values = {{"rules", std::string(users::kOnlyRedisData) + " " + wanted["rules"]}}};
    Mistakes ignored;
    check_rights(limited, ignored);
    if (limited["rules"] == present["rules"]) present.values["rules"] = wanted["rules"];
}

Result<Objects> read_users(const Kind& kind, Cluster& cluster) {
    Objects all;
    for (const json::Value& row : TRY(all_rows(cluster, "user", "users"))) {
        const std::string name = row.string("name"), source = row.string("source");
        const bool is_application = (" " + row.string("rules")).contains(" database=");
        all[name] = {
            .values = {{"login", row.boolean("enabled") ? "1" : "0"},
                       {"roles", list_of(row.array("roles"))},
                       {"rules", row.string("rules")},
                       {"subjects", list_of(row.array("subjects"))},
                       {"open-ports", list_of(row.array("open_ports"))},
                       {"connections-max", row.string("connections_max")},
                       {"commands-per-second", row.string("commands_per_second")}},
            .facts = {{"source", is_application ? "app" : source}},
            .is_exported = source == "cluster" && !is_application && !name.starts_with("@sql/")};
        for (const json::Value& token : row.array("tokens"))
            all[name].facts["key " + token.string("id")];
        if (source == "cluster" || row.number("passwords") > 0) all[name].facts["lasts"];
        const Object wanted = cluster.wanted(kind.name, name);
        keep_kind_of_data(all[name], wanted);
        for (const auto& [named, other] : {std::pair{"roles", "rules"}, {"rules", "roles"}})
            if (source == "cluster" && wanted.has(named) && !wanted.has(other) &&
                !all[name][other].empty())
                cluster.uncompared.insert(title_of(kind, name) + " also has " + other +
                                          ", which the file does not name");
    }
    TRY(compare_secrets(kind, cluster, all));
    return all;
}

Result<bool> has_users(Cluster& cluster) {
    return std::ranges::any_of(*TRY(cluster.present("user")),
                               [](const Named& one) { return one.second.facts.contains("lasts"); });
}

Result<> expect_administrator(Cluster& cluster, Mistakes& obstacles) {
    if (!TRY(has_users(cluster)) &&
        std::ranges::none_of(cluster.wanted("user"), is_administrator, &Named::second))
        obstacles.push_back({"",
                             "the cluster has no administrator; add a table such as [user.admin] "
                             "with roles = [\"admin\"] and a password"});
    return {};
}

Result<> expect_free_key(Cluster& cluster, const Change& change, Mistakes& obstacles) {
    const std::string id = change.changed["access-key"];
    if (id.empty()) return {};
    std::set<std::string> owners;
    for (const auto& [name, user] : *TRY(cluster.present("user")))
        if (user.facts.contains("key " + id)) owners.insert(name);
    for (const char* kind : {"user", "app"})
        for (const auto& [name, other] : cluster.wanted(kind))
            if (other["access-key"] == id) owners.insert(name);
    owners.erase(change.name);
    for (const std::string& name : owners)
        obstacles.push_back(
            {"access-key",
             shown(name) + " has this access key; choose another, or revoke it first"});
    return {};
}

// The other user has to give the port up in an earlier run, because the order of two is not known.
Result<> expect_free_ports(Cluster& cluster, const Change& change, Mistakes& obstacles) {
    for (const std::string& port : items_in(change.changed["open-ports"])) {
        std::set<std::string> others;
        for (const Objects* all :
             {TRY(cluster.present("user")), &cluster.wanted("user"), &cluster.wanted("app")})
            for (const auto& [name, user] : *all)
                if (name != change.name && std::ranges::count(items_in(user["open-ports"]), port))
                    others.insert(name);
        for (const std::string& name : others)
            obstacles.push_back({"open-ports", "the " + port + " port is open for " + shown(name) +
                                                   "; first take it from that user"});
    }
    return {};
}

Result<> expect_own_password(Cluster& cluster, const Change& change, Mistakes& obstacles) {
    const std::string password = change.changed["password"];
    if (password.empty()) return {};
    for (const auto& [name, user] : *TRY(cluster.present("user")))
        if (name != change.name &&
            (name == users::kDefault || user["rules"].contains("given-password=yes")) &&
            TRY(has_password(cluster, name, password, true)))
            obstacles.push_back({"password", name + " has the same password; choose another"});
    return {};
}

Result<> find_user_obstacles(Cluster& cluster, const Change& change, Mistakes& obstacles) {
    const Access own = TRY(login());
    if (cluster.wanted("app").contains(change.name) ||
        (change.present && change.present->facts.at("source") == "app"))
        obstacles.push_back({"", "this name belongs to app." + change.name});
    else if (!change.wanted && (!change.present->is_exported || change.name == users::kDefault))
        obstacles.push_back({"", "this user cannot be deleted; give it login = false instead"});
    const bool loses_all = (change.changed.has("roles") || change.changed.has("rules")) &&
                           change.after()["rules"].empty() && roles_of(change.after()).empty();
    if (own.user == change.name && !own.password.empty() && TRY(has_users(cluster)) &&
        (!change.wanted || change.changed["login"] == "0" || loses_all))
        obstacles.push_back(
            {"login", "this command runs as that user; log in as another administrator"});
    for (const std::string& role : roles_of(change.changed))
        TRY(cluster.expect("role", role, "roles", obstacles));
    TRY(expect_administrator(cluster, obstacles));
    TRY(expect_free_ports(cluster, change, obstacles));
    return expect_free_key(cluster, change, obstacles);
}

std::string login_rules(const Object& changed) {
    std::string rules;
    for (const std::string key : {"connections-max", "commands-per-second"})
        if (changed.has(key)) rules += " " + key + "=" + changed[key];
    if (changed.has("open-ports"))
        rules += " resetopenports" + with_prefix(" open-port=", changed["open-ports"]);
    return rules;
}

Result<std::string> password_rules(const Object& changed) {
    if (changed.has("password-hash")) return " resetpass #" + changed["password-hash"];
    if (!changed.has("password")) return "";
    return " resetpass #" + runtime::describe(TRY(runtime::hash_password(changed["password"])));
}

Result<> store_user(Cluster& cluster, const Change& change) {
    const Object &wanted = *change.wanted, &changed = change.changed;
    std::string rules = login_rules(changed) + TRY(password_rules(changed));
    if (!change.present || changed.has("login")) rules += changed["login"] == "0" ? " off" : " on";
    if (changed.has("subjects"))
        rules += " resetsubjects" + with_prefix(" subject=", wanted["subjects"]);
    // No operator has chosen the rights of a user that is not stored yet, such as default.
    const bool is_first = change.present && change.present->facts.at("source") != "cluster" &&
                          (changed.has("roles") || changed.has("rules"));
    const bool keeps_to_redis = change.present && change.present->facts.contains("only redis");
    if (is_first || changed.has("rules"))
        rules +=
            " clearselectors resetkeys resetchannels resetnames resetmqtt resetetcd nocommands "
            "resettags resetvhosts " +
            std::string(keeps_to_redis ? users::kOnlyRedisData : users::kAllData) + " " +
            wanted["rules"];
    // The rule nocommands needs the roles beside it, even those that stay.
    if (changed.has("roles") || changed.has("rules"))
        rules += " resetroles" + with_prefix(" role=", change.after()["roles"]);
    // A profile that has the old password belongs to this cluster, and would stop working.
    const std::string path = uses_profile() ? login_profile_path() : profile_path("");
    auto profile = read_profile(path);
    const bool renews_profile = changed.has("password") && profile &&
                                profile->user == change.name &&
                                TRY(has_password(cluster, change.name, profile->password, true));
    Values query{{"op", change.present ? "set" : "add"}, {"name", change.name}};
    for (const Object& bucket : std::views::values(cluster.wanted("bucket")))
        if (!change.present && bucket["policy"].contains(change.name + '"')) query["adopt"] = "1";
    if (!rules.empty()) TRY(edit_user(cluster, query, {{"rules", rules}}));
    const Access own = TRY(login());
    // A cluster without users has ignored the given password, unless it is the token of a node.
    const bool is_guest =
        own.password.empty() || (!own.user.starts_with('@') && !TRY(has_users(cluster)));
    if (is_guest ? is_administrator(wanted) : own.user == change.name && changed.has("password"))
        cluster.log_in(change.name, wanted["password"]);
    if (renews_profile) {
        profile->password = wanted["password"];
        TRY(write_profile(path, *profile));
    }
    return store_key(cluster, change);
}

// Returns the rights of a new application.
users::User usual_application(const std::string& name) {
    const std::string rules =
        join_text(users::rules_for_application(name, kFirstApplicationDatabase), " ") + " " +
        join_text(users::rules_for_whole_redis(true), " ");
    return with_text(users::User(), rules).value_or(users::User());
}

// Returns the shortest end of the user's rules on commands that gives a new application the same.
std::string commands_of(const std::string& name, const users::User& user) {
    const users::User usual = usual_application(name);
    const Words& all = user.selectors.front().commands;
    for (size_t count = 0; count <= all.size(); ++count) {
        const std::string rules = join_text(std::span(all).last(count), " ");
        if (const auto made = with_text(usual, rules); made && made->selectors[0].commands == all)
            return rules;
    }
    return all.empty() ? "-@all" : "-@all " + join_text(all, " ");
}

void check_commands(const std::string& name, Object& app, Mistakes& mistakes) {
    for (const std::string& rule : users::split_rules(app["commands"]))
        if (!rule.starts_with('+') && !rule.starts_with('-'))
            return mistakes.push_back({"commands", "commands takes rules such as -@scripting"});
    if (const auto made = with_text(usual_application(name), app["commands"]);
        passes(made, "commands", mistakes))
        app.values["commands"] = commands_of(name, *made);
}

void check_app(const Kind&, const std::string& name, Object& app, Mistakes& mistakes) {
    passes(users::check_application_name(name), "", mistakes);
    check_login(app, mistakes);
    users::User trial{.application = {.database = 1}};
    for (const auto& [key, rule] : Values{{"names", "owns="}, {"host", "host="}})
        for (const std::string& text : items_in(app[key]))
            if (const auto wrong = users::apply_application_rule(trial, rule + text);
                wrong && !wrong->empty())
                mistakes.push_back(
                    {key, key + " cannot have '" + shown(text) + "'. " + std::string(*wrong)});
    if (app.has("names")) app.values["names"] = list_of(trial.application.names);
    if (app.has("commands")) check_commands(name, app, mistakes);
    if (app.has("notify-keyspace-events"))
        passes(with_text(trial, "notify=" + app["notify-keyspace-events"]),
               "notify-keyspace-events", mistakes);
    if (app.has("sql-in")) app.values.emplace("sql", "1");
    check_postgresql(app, mistakes);
}

// Looks for roles, and for rules that reach beyond what the application owns.
bool has_further_rights(const std::string& name, const Object& user) {
    const Words own = users::rules_for_application(name, 1),
                all = users::split_rules(user["rules"]);
    const auto head = [](const std::string& rule) {
        return rule.substr(0, rule.find_first_of(" ),"));
    };
    const auto is_further = [&](const std::string& rule) {
        if (std::ranges::count(own, head(rule), head) > 0) return false;
        if (const std::string start = "vhost="; rule.starts_with(start))
            return std::ranges::count(all, "owns=vhost:" + head(rule).substr(start.size())) == 0;
        return rule.starts_with('(') || rule == "+@all" || rule == "+@admin";
    };
    return !user["roles"].empty() || std::ranges::any_of(all, is_further);
}

// Looks for a usual right that was changed or removed, apart from the rules on commands.
bool has_other_rules(const std::string& name, users::User user) {
    const users::User usual = usual_application(name);
    user.selectors[0].commands = usual.selectors[0].commands;
    const auto lacks = [](const auto& all, const auto& parts) {
        return std::ranges::any_of(parts, [&](auto& one) { return !std::ranges::count(all, one); });
    };
    return user.selectors[0] != usual.selectors[0] || user.tags != usual.tags ||
           !user.topic_permissions.empty() || lacks(user.permissions, usual.permissions) ||
           user.selectors.size() + !users::has_topic_prefix(user.application) <
               usual.selectors.size();
}

Result<> read_login(Cluster& cluster, const std::string& name, const Object& login, Object& app) {
    const users::User user = TRY(with_text(users::User(), login["rules"]));
    for (const char* key : {"connections-max", "commands-per-second", "open-ports"})
        app.values[key] = login[key];
    app.values["paused"] = login["login"] == "0" ? "1" : "0";
    app.values["notify-keyspace-events"] = user.application.events;
    if (!cluster.needs(*find_kind("app"), name)) return {};
    app.values["commands"] = commands_of(name, user);
    if (!cluster.is_export() && !cluster.wanted("app").contains(name)) return {};
    if (has_further_rights(name, login))
        cluster.uncompared.insert(
            "app." + name + " has further rights, which no file describes. See asterias user list");
    else if (has_other_rules(name, user) || !login["subjects"].empty())
        cluster.leave_out("the changed rules or the subjects of app." + name);
    return {};
}

Result<Objects> read_apps(const Kind& kind, Cluster& cluster) {
    Objects all;
    // The owner of a name is also found by a user who may not list the users.
    const bool needs_users = cluster.is_export() || !cluster.wanted(kind.name).empty();
    const Objects known = needs_users ? *TRY(cluster.present("user")) : Objects();
    for (const json::Value& row : TRY(all_rows(cluster, "app", "applications"))) {
        const std::string name = row.string("name");
        Object& app = all[name];
        app.values = {{"quota", row.string("quota")},
                      {"host", row.string("host")},
                      {"script-timeout", row.string("script_timeout_ms")},
                      {"names", list_of(row.array("names"))},
                      {"sql", row.boolean("sql") ? "1" : "0"}};
        if (known.contains(name)) TRY(read_login(cluster, name, known.at(name), app));
        app.facts = {{"database", row.string("database")},
                     {"keyspace", row.string("keyspace")},
                     {"topic prefix", row.string("topic_prefix")}};
        const std::string names = join_text(items_in(app["names"]), " ");
        app.facts["content"] =
            (row.has("error") ? "all its data" : size_text(row.number("bytes")) + " of data") +
            (names.empty() ? "" : ", including all of " + names) +
            (row.boolean("sql") ? ", and its PostgreSQL database" : "");
        TRY(read_postgresql(cluster, name, app));
    }
    TRY(compare_secrets(kind, cluster, all));
    return all;
}

bool has_database(const Cluster& cluster, const Change& change) {
    const auto found = sql::description_of(sql_options_of(cluster, change, {}), kQuietCaller);
    return found && !found->server.empty();
}

// The server that such a database joins may need a restart.
bool joins_with_changes(const Object& app) {
    return app.has("sql-in") && app["postgresql.changes"] == "1";
}

Values settings_of(const Object& app) {
    Values query;
    for (const char* key : {"quota", "host", "names"})
        if (app.has(key))
            query[key] = app[key].empty() ? "none" : join_text(items_in(app[key]), ",");
    if (app.has("script-timeout")) query["script_timeout"] = app["script-timeout"] + "ms";
    return query;
}

// Its deletion takes its data, and the rights of others to that data.
Result<> expect_unused_app(Cluster& cluster, const Change& change, Mistakes& obstacles) {
    const Named app{change.name, *change.present};
    for (const Kind& kind : kinds())
        for (const auto& [name, object] : cluster.wanted(kind.name))
            if (owns(app, kind.name, name) || owns_rule(app, kind, {name, object}))
                obstacles.push_back({"", "it owns [" + title_of(kind, name) +
                                             "] of the file; first "
                                             "remove that table, or that name of the application"});
    users::Table table;
    for (const auto& [name, role] : cluster.wanted("role"))
        table.roles[name] = TRY(with_text(users::Selectors(1), role["rules"]));
    for (const auto& [name, user] : cluster.wanted("user"))
        table.users[name] =
            TRY(with_text(users::User(), user["rules"] + with_prefix(" role=", user["roles"])));
    for (const std::string& grant :
         users::revoke_grants(table, app.first, application_of(app.second)))
        obstacles.push_back(
            {"", "this would revoke " + shown(grant) + "; remove that from the file"});
    if (!cluster.run("app", "delete", {{"name", change.name}, {"dry-run", "1"}}))
        obstacles.push_back({"", "it cannot be deleted, for the reason above"});
    return {};
}

// Returns the changed settings as far as the present state allows them.
Result<Values> first_settings(Cluster& cluster, const Change& change) {
    Object first = change.changed;
    if (first.has("names")) first.values["names"] = TRY(free_names(cluster, change));
    Values query = settings_of(first);
    query["adopt"] = (*change.wanted)["adopt"];
    return query;
}

Result<> expect_no_objects(Cluster& cluster, const Named& app, const char* advice,
                           Mistakes& obstacles) {
    for (const Kind& kind : kinds())
        for (const Named& one : part_in(kind.name) ? *TRY(cluster.present(kind.name)) : Objects())
            if (owns(app, kind.name, one.first))
                obstacles.push_back(
                    {"", title_of(kind, one.first) + " exists; choose another name, or " + advice});
    return {};
}

Result<> expect_met_goal(Cluster& cluster, const Change& change, Mistakes& obstacles) {
    const catalogue::Catalogue all = TRY(goals_of(cluster));
    const std::string name = catalogue::goal_name_of_application(change.name);
    if (!all.goals.contains(name)) return {};
    if (all.goals.at(name).confines() &&
        (!users::unconfined_claims(application_of(change.changed)).empty() ||
         (change.changed["sql"] == "1" && change.wanted->has("sql-in"))))
        obstacles.push_back({"", "it is confined, and names or sql-in would put data elsewhere"});
    if (change.present) return {};
    for (const std::string& why : obstacles_to(all, name))
        obstacles.push_back({"", why});
    if (TRY(cluster.present("placement"))->contains(name)) return {};
    return expect_no_objects(cluster, {change.name, {}}, "remove its goal", obstacles);
}

Result<> expect_accepted_app(Cluster& cluster, const Change& change, Mistakes& obstacles) {
    if (!change.present || change.changed.has("names"))
        TRY(expect_own_names(cluster, change, obstacles));
    if (change.present && (settings_of(change.changed).empty() || !cluster.has_recalled()))
        return {};
    if (change.present || TRY(has_users(cluster))) {
        Values query = TRY(first_settings(cluster, change));
        query.insert({{"op", "plan"}, {change.present ? "set" : "create", change.name}});
        return add_obstacles(cluster.get("app", query), obstacles);
    }
    TRY(expect_administrator(cluster, obstacles));
    // The node makes a plan only for an administrator, which this run has yet to create.
    if ((*change.wanted)["adopt"] == "1") return {};
    return expect_no_objects(cluster, {change.name, *change.wanted}, "add adopt = true", obstacles);
}

Result<> edit_app(const Cluster& cluster, const Change& change, Values query) {
    query.insert({{"op", "set"}, {"name", change.name}});
    TRY(cluster.post("app", query));
    return {};
}

// All applications give up their names before any takes one, so two can even swap them.
Result<> release_names(Cluster& cluster, const Change& change) {
    if (!change.present || !change.changed.has("names")) return {};
    return edit_app(cluster, change, TRY(first_settings(cluster, change)));
}

Result<> find_app_obstacles(Cluster& cluster, const Change& change, Mistakes& obstacles) {
    if (!change.wanted) return expect_unused_app(cluster, change, obstacles);
    const Object& wanted = *change.wanted;
    for (const auto& [name, other] : cluster.wanted("app"))
        if (name != change.name && other.has("password") && other["password"] == wanted["password"])
            obstacles.push_back(
                {"password", "app." + name + " has the same password; choose another"});
    TRY(expect_own_password(cluster, change, obstacles));
    TRY(expect_free_key(cluster, change, obstacles));
    TRY(expect_free_ports(cluster, change, obstacles));
    if (change.changed["sql"] == "1" && wanted["adopt"] != "1" &&
        !cluster.wanted("app").contains(wanted["sql-in"]) &&
        !sql::run_for_application(sql::check_creation, sql_options_of(cluster, change, wanted),
                                  kQuietCaller, ""))
        obstacles.push_back({"sql",
                             "its database cannot be created, for the reason above. If the "
                             "database exists, add adopt = true"});
    if (change.changed["sql"] != "1" || (wanted["adopt"] == "1" && has_database(cluster, change)))
        find_postgresql_obstacles(cluster, change, obstacles);
    else if (joins_with_changes(wanted))
        kQuietCaller.tell("this change restarts the server " + wanted["sql-in"] +
                          ", unless its wal_level is logical already");
    TRY(expect_accepted_app(cluster, change, obstacles));
    return obstacles.empty() ? expect_met_goal(cluster, change, obstacles) : Result<>();
}

Result<> create_app(Cluster& cluster, const Change& change) {
    const Object& wanted = *change.wanted;
    Values query = settings_of(wanted);
    query.insert({{"op", "create"},
                  {"reached", cluster.address.host},
                  {"name", change.name},
                  {"adopt", wanted["adopt"]},
                  {"key_id", wanted["access-key"]}});
    const json::Value reply = TRY(cluster.post(
        "app", query, {{"secret", wanted["password"]}, {"key_secret", wanted["secret-key"]}}));
    // A secret of the file is never printed.
    const std::vector<json::Value>& items = reply["variables"].items;
    for (size_t i = 0; i + 1 < items.size(); i += 2) {
        const std::string variable = items[i].text.str();
        const bool is_of_s3 = variable.starts_with("AWS_") || variable.starts_with("S3_");
        if (!wanted.has(is_of_s3 ? "secret-key" : "password"))
            cluster.variables[change.name][variable] = items[i + 1].text.str();
    }
    return {};
}

// The password that PostgreSQL shares is not compared there, so it is stored there first.
Result<> store_sql(Cluster& cluster, const Change& change) {
    const Object &wanted = *change.wanted, &changed = change.changed;
    const bool keeps = change.present && (*change.present)["sql"] == "1" && !changed.has("sql");
    const bool exists =
        keeps || (changed["sql"] == "1" && wanted["adopt"] == "1" && has_database(cluster, change));
    if (exists) TRY(store_postgresql(cluster, change));
    if (changed["sql"] != "1" && !(keeps && changes_sql_password(change))) return {};
    const sql::Options options = sql_options_of(cluster, change, wanted);
    const auto note = [&] { std::ignore = edit_app(cluster, change, {{"sql", "1"}}); };
    const auto url = sql::run_for_application(exists ? sql::reset_password : sql::create, options,
                                              kQuietCaller, wanted["host"], note);
    if (!url) return failure_of(url.error());
    if (options.password.empty()) cluster.variables[change.name]["DATABASE_URL"] = *url;
    return !exists && joins_with_changes(wanted) ? store_postgresql(cluster, change) : Result<>();
}

// This operation checks that no other application has the password. It always adds a key, too.
Result<> add_password(const Cluster& cluster, const Change& change) {
    const std::string id = "unused-" + runtime::random_digits(16);
    TRY(cluster.post(
        "app", {{"op", "password"}, {"name", change.name}, {"overlap", "1"}, {"key_id", id}},
        {{"secret", change.changed["password"]}, {"key_secret", runtime::random_digits(40)}}));
    return edit_user(cluster, {{"op", "key"}, {"name", change.name}, {"revoke", id}});
}

Result<> store_app(Cluster& cluster, const Change& change) {
    const Object &wanted = *change.wanted, &changed = change.changed;
    TRY(change.present ? store_key(cluster, change) : create_app(cluster, change));
    TRY(store_sql(cluster, change));
    if (changed.has("sql")) TRY(edit_app(cluster, change, {{"sql", changed["sql"]}}));
    std::string rules = login_rules(changed);
    if (changed.has("commands"))
        rules += " nocommands " +
                 join_text(usual_application(change.name).selectors[0].commands, " ") + " " +
                 changed["commands"];
    if (changed.has("notify-keyspace-events"))
        rules += " notify=" + changed["notify-keyspace-events"];
    if (change.present && changed.has("password")) {
        TRY(add_password(cluster, change));
        if (wanted["overlap"] != "1") rules += TRY(password_rules(changed));
    }
    if (!rules.empty())
        TRY(edit_user(cluster, {{"op", "set"}, {"name", change.name}}, {{"rules", rules}}));
    Values query = change.present ? settings_of(changed) : Values();
    if (changed.has("paused")) query["paused"] = changed["paused"];
    if (query.empty()) return {};
    query["adopt"] = wanted["adopt"];
    return edit_app(cluster, change, query);
}

std::vector<Field> with_login(std::vector<Field> fields, const char* connections) {
    fields.insert(fields.end(), {{"password", Type::Secret},
                                 {.name = "access-key", .with = "secret-key"},
                                 {.name = "secret-key", .type = Type::Secret, .with = "access-key"},
                                 {"open-ports", Type::List},
                                 {"connections-max", Type::Count, connections},
                                 {"commands-per-second", Type::Count, "0"}});
    return fields;
}

}  // namespace

bool comes_first(const Cluster& cluster, const Change& change) {
    if (change.kind->name != "role") return is_administrator(*change.wanted);
    return std::ranges::any_of(cluster.wanted("user"), [&](const Named& user) {
        return is_administrator(user.second) &&
               std::ranges::count(roles_of(user.second), change.name) > 0;
    });
}

bool is_administrator(const Object& user) {
    return user.has("password") && user["login"] != "0" &&
           std::ranges::count(roles_of(user), "admin") > 0;
}

Kind role_kind() {
    return {.fields = {{"rules"}},
            .check = check_role,
            .read = read_roles,
            .find_obstacles = find_role_obstacles,
            .store = change_role,
            .remove = change_role};
}

Kind user_kind() {
    return {.fields = with_login({{"roles", Type::List},
                                  {"rules"},
                                  {"login", Type::Flag, "1"},
                                  {"password-hash", Type::Secret},
                                  {"subjects", Type::List}},
                                 "0"),
            .undone = {"roles", "rules", "subjects", "open-ports", "connections-max",
                       "commands-per-second"},
            .check = check_user,
            .read = read_users,
            .find_obstacles = find_user_obstacles,
            .store = store_user,
            .remove = [](Cluster& cluster, const Change& change) {
                return edit_user(cluster, {{"op", "remove"}, {"name", change.name}});
            }};
}

Kind app_kind() {
    return {.fields = with_login(with_postgresql({{"quota", Type::Size, "0"},
                                                  {"host"},
                                                  {"names", Type::List},
                                                  {"script-timeout", Type::Time, "0"},
                                                  {"commands"},
                                                  {"notify-keyspace-events"},
                                                  {"paused", Type::Flag, "0"},
                                                  {"overlap", Type::Flag, "0", Use::Hint},
                                                  {"sql", Type::Flag, "0"},
                                                  {"sql-in", Type::Text, "", Use::Hint},
                                                  {"adopt", Type::Flag, "0", Use::Hint}}),
                                 "1000"),
            .undone = {"quota", "host", "names", "script-timeout", "open-ports", "connections-max",
                       "commands-per-second", "postgresql.changes", "commands",
                       "notify-keyspace-events"},
            .check = check_app,
            .read = read_apps,
            .find_obstacles = find_app_obstacles,
            .prepare = release_names,
            .store = store_app,
            .remove = [](Cluster& cluster, const Change& change) {
                return cluster.run("app", "delete", {{"name", change.name}, {"yes", "1"}});
            }};
}

}  // namespace asterias::app::apply
