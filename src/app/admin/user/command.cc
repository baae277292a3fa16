// asterias user: the users, roles and tokens that the cluster stores. The command line turns its
// options into rules, and sends only the hash of a password.
#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <unistd.h>

#include "app/admin/access_key.h"
#include "app/admin/invocation.h"
#include "app/admin/user/import.h"
#include "base/text.h"
#include "client/console/secret.h"
#include "client/login.h"
#include "core/trust/identity.h"
#include "core/users/application.h"
#include "core/users/kafka.h"
#include "core/users/peers.h"
#include "core/users/rabbitmq.h"
#include "core/users/roles.h"
#include "core/users/rules.h"
#include "core/users/users.h"
#include "edge/application/holdings.h"
#include "edge/shared/users/logins.h"
#include "edge/shared/users/passes.h"
#include "facet/rights/check.h"
#include "port/sync.h"
#include "proto/http/request.h"
#include "runtime/epoll/password.h"
#include "service/cluster/access.h"
#include "service/stream/system_keys.h"
#include "tool/transfer/import_memory.h"
#include "wire/admin/security.h"

namespace asterias::app {
namespace {

using EditKind = users::Edit::Kind;
using Type = Parameter::Type;

admin::User record_of(const edge::Account& account) {
    const users::User& user = account.user;
    const bool is_implied = !account.is_stored() && user.roles.empty();
    admin::User record{.name = account.name,
                       .source = account.is_stored() ? "cluster"
                                 : is_implied        ? "built-in"
                                                     : "file",
                       .enabled = user.enabled,
                       .no_password = user.no_password,
                       .passwords = user.passwords.size(),
                       .subjects = user.subjects,
                       .connections = account.usage->connections.load(),
                       .connections_max = user.connections_max,
                       .commands_per_second = user.commands_per_second,
                       .open_ports = user.open_ports};
    if (user.selectors != users::Selectors(1)) record.rules = users::describe(user.selectors);
    for (const std::string& rule : users::rabbitmq_rules_of(user))
        record.rules += (record.rules.empty() ? "" : " ") + rule;
    for (const std::string& rule : users::application_rules_of(user))
        record.rules += (record.rules.empty() ? "" : " ") + rule;
    for (const users::Binding& binding : user.roles)
        for (const std::string& rule : users::split_rules(users::describe(binding)))
            record.roles.push_back(rule.substr(rule.find('=') + 1));
    for (const users::Token& token : user.tokens)
        record.tokens.push_back(
            {std::string(users::shown_id(token)), token.created, token.expires});
    for (const auto& [bits, iterations] : users::scram_iterations_of(user))
        record.scram.push_back("SCRAM-SHA-" + std::to_string(bits));
    return record;
}

AdminReply list_users(const AdminTarget& target, const Arguments& arguments) {
    uint64_t limit = users::kListedUsersMax;
    if (arguments.has("limit"))
        limit = std::clamp<uint64_t>(CO_TRY(arguments.number("limit")), 1, limit);
    const std::string prefix = arguments.text("prefix"), after = arguments.text("after");
    const edge::DirectoryPtr known = target.guard.directory();
    admin::Users reply{.open = known->admits_guests()};
    if (reply.open && known->table().etcd_logins != users::EtcdLogins::Optional)
        reply.etcd_needs_login = true;
    const auto& accounts = known->accounts();
    for (auto one = after < prefix ? accounts.lower_bound(prefix) : accounts.upper_bound(after);
         one != accounts.end() && one->first.starts_with(prefix) && !reply.next; ++one) {
        if (reply.users.size() < limit)
            reply.users.push_back(record_of(*one->second));
        else
            reply.next = reply.users.back().name;
    }
    for (const std::string_view name : users::kBuiltInRoles)
        reply.roles.push_back(
            {std::string(name), true, users::describe(users::find_role({}, name).value())});
    for (const auto& [name, selectors] : known->table().roles)
        reply.roles.push_back({name, false, users::describe(selectors)});
    for (const users::Acl& acl : known->table().acls)
        reply.acls.push_back(users::describe(acl));
    for (const auto& [entity, quota] : known->table().quotas)
        reply.quotas.push_back(users::describe(entity, quota));
    co_return to_json(reply);
}

Result<users::Change> quota_change_of(const Arguments& arguments) {
    users::QuotaEdit quota;
    const auto name_in = [&arguments](const char* parameter) {
        const std::string name = arguments.text(parameter);
        return name.empty() ? std::nullopt : std::optional(name == users::kEvery ? "" : name);
    };
    quota.entity = {name_in("name"), name_in("client_id")};
    if (arguments.has("producer_byte_rate"))
        quota.producer_byte_rate = TRY(arguments.number("producer_byte_rate"));
    if (arguments.has("consumer_byte_rate"))
        quota.consumer_byte_rate = TRY(arguments.number("consumer_byte_rate"));
    if (!quota.producer_byte_rate && !quota.consumer_byte_rate)
        return fail(Errc::InvalidArgument, "give --producer-byte-rate or --consumer-byte-rate");
    return users::Change{{{.kind = EditKind::SetQuota, .quota = std::move(quota)}}};
}

Result<users::Change> change_of(const Arguments& arguments) {
    const std::string op = arguments.op(), text = arguments.text("rules");
    if (text.size() > users::kAclFileBytesMax)
        return fail(Errc::InvalidArgument,
                    "the rules are longer than 256 MiB (users-file-bytes-max)");
    if (op == "quota") return quota_change_of(arguments);
    if (op == "import") return users::parse_acl_file(TRY(arguments.required("rules")));
    users::Edit edit{EditKind::EditUser, TRY(arguments.required("name")),
                     TRY(users::join_selectors(users::split_rules(text)))};
    if (const std::string hash = arguments.text("hash"); !hash.empty())
        std::ranges::replace(edit.rules, "#" + std::string(users::first_part_of(hash)), "#" + hash);
    if (op == "add") edit.kind = EditKind::AddUser;
    if (op == "remove") edit.kind = EditKind::RemoveUser;
    if (op == "role")
        edit.kind = arguments.flag("remove") ? EditKind::RemoveRole : EditKind::SetRole;
    if (edit.kind == EditKind::SetRole) TRY(arguments.required("rules"));
    if (op == "token" || op == "key") {
        edit.kind = arguments.has("revoke") ? EditKind::RevokeToken : EditKind::AddToken;
        const std::string given = arguments.text("revoke");
        const std::string_view id = edge::token_id_of(given);
        edit.token.id = id.empty() ? given : id;
        edit.keeps_expiry = !arguments.has("expires");
    }
    return users::Change{{std::move(edit)}};
}

// Parses a number with the unit s, min, h or d.
Result<int64_t> seconds_of(const std::string& text) {
    constexpr std::pair<std::string_view, int64_t> kUnits[] = {
        {"s", 1}, {"min", 60}, {"h", 3600}, {"d", 86'400}};
    for (const auto& [unit, length] : kUnits)
        if (text.ends_with(unit))
            if (const auto count = to_number(text.substr(0, text.size() - unit.size()));
                count && *count > 0 && *count < 1'000'000'000)
                return static_cast<int64_t>(*count) * length;
    return fail(Errc::InvalidArgument,
                "expires takes a time such as 90s, 30min, 12h or 30d, or never");
}

// Fills in `token`, and returns its text, or the secret of an access key.
Result<std::string> make_token(const AdminTarget& target, const Arguments& arguments,
                               users::Token& token) {
    token.id = runtime::random_digits(edge::kTokenIdDigits);
    token.created = target.access.wall().millis() / 1000;
    if (arguments.has("expires") && arguments.text("expires") != "never")
        token.expires = token.created + TRY(seconds_of(arguments.text("expires")));
    if (arguments.op() == "key" && arguments.has("id")) {
        TRY(users::check_given_key(arguments.text("id"), arguments.text("secret")));
        token.id = users::stored_key_id(arguments.text("id"));
        return token.digest = arguments.text("secret");
    }
    if (arguments.op() == "key") {
        const users::Token key = new_access_key(token.created);
        token.id = key.id;
        return token.digest = key.digest;
    }
    std::string text = "ast_" + token.id + "_" + runtime::random_digits(edge::kTokenSecretDigits);
    token.digest = runtime::sha256_digits(text);
    return text;
}

constexpr size_t kNamesShown = 10;

// The name of a user has no space, so it differs from the other names.
std::string imported_name(const users::Edit& edit) {
    if (edit.kind == EditKind::AddAcl) return "acl " + users::describe(edit.acl);
    if (edit.kind == EditKind::SetQuota) return "quota " + users::describe(edit.quota);
    return edit.kind == EditKind::SetRole ? "role " + edit.name : edit.name;
}

bool is_missing(const users::Edit& edit, const edge::Directory& known) {
    const users::Table& table = known.table();
    if (edit.kind == EditKind::AddAcl) return !table.acls.contains(edit.acl);
    if (edit.kind == EditKind::SetRole) return !table.roles.contains(edit.name);
    if (edit.kind != EditKind::SetQuota)
        return edit.kind == EditKind::ReplaceUser && !known.find(edit.name);
    const auto found = table.quotas.find(edit.quota.entity);
    const users::Quota quota = found == table.quotas.end() ? users::Quota() : found->second;
    return quota != users::Quota{edit.quota.producer_byte_rate.value_or(quota.producer_byte_rate),
                                 edit.quota.consumer_byte_rate.value_or(quota.consumer_byte_rate)};
}

NameSample users_in(const users::Change& change) {
    NameSample sample;
    for (const users::Edit& edit : change.edits)
        sample.add(imported_name(edit));
    return sample;
}

// Takes out of an import what an earlier one has added, and what has been removed since.
port::Task<Result<std::vector<std::string>>> keep_removed(const AdminTarget& target,
                                                          users::Change& change) {
    const auto stored = CO_TRY(co_await stream::read_key(target.access, trust::kImportedUsersKey));
    ImportMemory memory = CO_TRY(ImportMemory::decode(stored.value));
    memory.compare_with(users_in(change));
    const edge::DirectoryPtr known = target.guard.directory();
    std::vector<std::string> names;
    std::erase_if(change.edits, [&](const users::Edit& edit) {
        const std::string name = imported_name(edit);
        return is_missing(edit, *known) && memory.may_have_written(name) &&
               (names.push_back(name), true);
    });
    co_return names;
}

// The file may have another password for the user that imports it, or none. That user stays as it
// is, because its next command could not log in otherwise.
std::vector<std::string> leave_out_of_import(const AdminTarget& target, users::Change& change,
                                             bool replaces) {
    const edge::DirectoryPtr known = target.guard.directory();
    const edge::AccountPtr author = known->find(target.user);
    const bool names_author =
        author && !author->user.no_password &&
        std::erase_if(change.edits, [&](const users::Edit& edit) {
            return edit.kind == EditKind::ReplaceUser && edit.name == target.user;
        }) > 0;
    auto sentences = users::leave_out_of_import(change, known->table(), known->all_users(),
                                                rights::vocabulary());
    if (!replaces)
        if (const auto kept = users::keep_stored(change, known->table(), known->all_users(),
                                                 rights::vocabulary());
            !kept.empty())
            sentences.push_back("These users and roles stay as the cluster has them: " +
                                join_first(kept, kNamesShown) +
                                ". To overwrite them, add --replace.");
    if (names_author)
        sentences.push_back("The user " + target.user +
                            " keeps its password and its rights, because this command has logged "
                            "in as that user. To change it, use asterias user set.");
    return sentences;
}

// Buckets refer to users by name, so a new user would inherit the rights of a removed one.
port::Task<Result<>> expect_no_grants(const AdminTarget& target, std::string name) {
    edge::Gateway* gateway = target.gateway();
    if (!gateway || target.guard.directory()->find(name)) co_return Result<>();
    edge_application::AdminRunner admin_runner(*gateway, target.user);
    const auto grants = co_await edge_application::grants_to(admin_runner, name);
    if (grants && grants->empty()) co_return Result<>();
    co_return fail(Errc::Conflict,
                   grants
                       ? "the new user would get rights from " + join_first(*grants, kNamesShown) +
                             ". Remove its name there, or add --adopt"
                       : "the buckets may give rights to this name, and cannot be read: " +
                             grants.error().context + ". To add the user anyway, add --adopt");
}

AdminReply change_users(const AdminTarget& target, const Arguments& arguments) {
    auto change = change_of(arguments);
    if (!change) co_return fail(Errc::InvalidArgument, change.error().context);
    const std::string op = arguments.op();
    if (op == "add" && !arguments.flag("adopt"))
        CO_TRY(co_await expect_no_grants(target, arguments.text("name")));
    change->demotes_guests = op == "add" || op == "import";
    admin::UserChange reply{.name = arguments.text("name")};
    change->is_import = op == "import";
    if (op == "import") {
        auto sentences = leave_out_of_import(target, *change, arguments.flag("replace"));
        if (!arguments.flag("replace"))
            if (const auto removed = CO_TRY(co_await keep_removed(target, *change));
                !removed.empty())
                sentences.push_back(
                    "These may have been removed or changed since an earlier import: " +
                    join_first(removed, kNamesShown) + ". To add them, use --replace.");
        if (!sentences.empty()) reply.left_out = std::move(sentences);
    }
    ImportMemory imported;
    imported.add(users_in(*change));
    reply.edits = change->edits.size();
    if ((op == "token" || op == "key") && !arguments.has("revoke")) {
        users::Token& token = change->edits[0].token;
        const auto text = CO_TRY(make_token(target, arguments, token));
        if (!users::is_given_key(token)) reply.token = text;
        reply.token_id = std::string(users::shown_id(token));
    }
    port::Shard& shard = target.access.shard();
    port::OneShot<Result<size_t>> changed(shard);
    target.guard.change(shard, {target.user, target.address, "http"}, std::move(*change),
                        [&changed](Result<size_t> result) { changed.set(std::move(result)); });
    auto removed = co_await changed;
    if (!removed && removed.error().code == Errc::Limit) removed.error().code = Errc::Conflict;
    if (!removed) co_return std::unexpected(removed.error());
    if (op == "import") CO_TRY(co_await remember_users(target, std::move(imported)));
    if (op == "remove" && *removed == 0)
        co_return fail(Errc::NotFound, "there is no user '" + reply.name + "'");
    reply.open = target.guard.directory()->admits_guests();
    co_return to_json(reply);
}

Result<std::string> role_rules(const Arguments& arguments) {
    const std::string roles = arguments.text("role"), keys = arguments.text("keys");
    if (roles.empty() && !keys.empty())
        return fail(Errc::InvalidArgument, "--keys narrows a role, so it needs --role");
    if (users::split_rules(roles).size() > 1 || users::split_rules(keys).size() > 1)
        return fail(Errc::InvalidArgument,
                    "--role and --keys take lists with commas and no spaces");
    if (keys.empty() && !roles.empty() && arguments.op() == "set") return " roles=" + roles;
    std::string rules = roles.empty() ? "" : " resetroles";
    for (const std::string_view role : http::items_of(roles)) {
        if (keys.empty() || keys == "*") rules.append(" role=").append(role);
        for (const std::string_view scope : http::items_of(keys == "*" ? std::string_view() : keys))
            rules.append(" role=").append(role).append("~").append(scope);
    }
    return rules;
}

// Turns the options into ACL rules. If it reads a password, stores it in `new_password`. The hash
// with its SCRAM credentials goes into an argument of its own, which a node of 0.2.0 ignores.
Result<std::string> rules_of_options(Arguments& arguments, std::string& new_password) {
    const bool adds = arguments.op() == "add";
    if (adds && !arguments.has("role") && !arguments.has("rules"))
        return fail(Errc::InvalidArgument,
                    "give --role (admin, writer, reader or observer), or --rules");
    for (const std::string& rule : users::split_rules(arguments.text("rules")))
        if (rule[0] == '>' || rule[0] == '<')
            return fail(Errc::InvalidArgument,
                        "--rules takes no password, because ps would show it. It is read from "
                        "standard input");
    std::string rules = TRY(role_rules(arguments));
    if (adds || arguments.has("login")) rules += adds || arguments.flag("login") ? " on" : " off";
    if (arguments.has("subject"))
        rules += " subject=" + users::subject_word(arguments.text("subject"));
    if (arguments.has("connections_max"))
        rules += " connections-max=" + arguments.text("connections_max");
    if (arguments.has("commands_per_second"))
        rules += " commands-per-second=" + arguments.text("commands_per_second");
    if (adds ? !arguments.flag("no_password") : arguments.flag("new_password")) {
        const auto password =
            read_secret(STDIN_FILENO, "New password of " + arguments.text("name"));
        if (!password)
            return fail(Errc::InvalidArgument, "no password was entered on standard input");
        new_password = *password;
        const std::string hash = runtime::describe(TRY(runtime::hash_password(*password)));
        arguments.values["hash"] = hash;
        rules.append(" resetpass #").append(users::first_part_of(hash));
    }
    if (arguments.has("rules")) rules += " " + arguments.text("rules");
    if (rules.empty())
        return fail(Errc::InvalidArgument, "give an option that says what to change");
    return rules;
}

void print_change(const json::Value& value, const Arguments& arguments) {
    const auto reply = admin::from_json<admin::UserChange>(value);
    const std::string op = arguments.op();
    if (reply.token && op == "key") {
        std::fprintf(stderr, "Access key of user %s. Its secret is shown only now:\n",
                     reply.name.c_str());
        std::printf("AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n",
                    reply.token_id.value_or("").c_str(), reply.token->c_str());
    } else if (reply.token) {
        std::fprintf(stderr, "Token %s of user %s. It is shown only now:\n",
                     reply.token_id.value_or("").c_str(), reply.name.c_str());
        std::puts(reply.token->c_str());
    } else if (reply.token_id) {
        std::printf("The access key %s of user %s is stored.\n", reply.token_id->c_str(),
                    reply.name.c_str());
    } else if (op == "quota") {
        std::puts("The quota is stored.");
    } else if (op == "token" || op == "key") {
        std::printf("The %s is revoked.\n", op.c_str());
    } else {
        const bool removes = op == "remove" || arguments.flag("remove");
        std::printf("%s %s is %s.\n", op == "role" ? "Role" : "User", reply.name.c_str(),
                    removes ? "removed" : "stored");
    }
    if (reply.open && op == "add")
        std::puts(
            "Clients without a password can still log in as the user default. To end that, run: "
            "asterias user set default --no-login");
}

// Saves a changed password in the user's own profile, whose login would otherwise fail.
Result<void> update_profile(const std::string& user, const std::string& password) {
    if (password.empty() || !uses_profile()) return {};
    const std::string path = login_profile_path();
    Profile profile = TRY(read_profile(path));
    if (profile.user != user || profile.password.empty()) return {};
    profile.password = password;
    return write_profile(path, profile);
}

// Key patterns do not restrict a role's commands, or a forgotten ~* would open all keys to them.
void warn_of_idle_patterns(const Arguments& arguments) {
    const auto rules = users::join_selectors(users::split_rules(arguments.text("rules")));
    if (!arguments.has("role") || !rules) return;
    const auto has_rule = [&rules](std::string_view starts) {
        return std::ranges::any_of(*rules, [&](auto& rule) { return starts.contains(rule[0]); });
    };
    if (has_rule("~%&") && !has_rule("+") && std::ranges::count(*rules, "allcommands") == 0)
        std::fputs(
            "The patterns of --rules apply only to the commands of --rules, and not to those of a "
            "role. Add commands, as in --rules '+@read %R~price:*', or use --keys.\n",
            stderr);
}

int run_change(Invocation& call) {
    std::string password;
    const auto rules = TRY_USAGE(call.caller, rules_of_options(call.arguments, password));
    warn_of_idle_patterns(call.arguments);
    call.arguments.values["rules"] = rules;
    const auto body = TRY_OR_EXIT(call.ask());
    if (const auto kept = update_profile(call.arguments.text("name"), password); !kept)
        return call.caller.fail(
            kFailed, "the user has the new password, but the profile could not be updated: " +
                         kept.error().context);
    call.caller.json ? void(std::fputs(body.c_str(), stdout))
                     : print_change(json::parse_or_null(body), call.arguments);
    return kDone;
}

// A secret is never an option, because ps would show it.
int run_key(Invocation& call) {
    const std::string id = call.arguments.text("id");
    if (!id.empty() && call.arguments.has("revoke"))
        return call.caller.fail(kUsage, "give either --id or --revoke");
    if (!id.empty()) {
        const char* variable = std::getenv("ASTERIAS_SECRET_KEY");
        const auto secret = variable ? std::optional<std::string>(variable)
                                     : read_secret(STDIN_FILENO, "Secret of the access key " + id);
        TRY_USAGE(call.caller, users::check_given_key(id, secret.value_or("")));
        call.arguments.values["secret"] = *secret;
    }
    const auto body = TRY_OR_EXIT(call.ask());
    const json::Value reply = json::parse_or_null(body);
    call.caller.json ? void(std::fputs(body.c_str(), stdout)) : print_change(reply, call.arguments);
    return kDone;
}

bool is_token_id(std::string_view id) {
    return id.size() == edge::kTokenIdDigits && id.find_first_not_of("0123456789abcdef") == id.npos;
}

std::string logins_of(const admin::User& user) {
    if (!user.enabled) return "off";
    if (user.no_password) return "without password";
    std::string text = user.passwords > 0 ? ", password" : "";
    if (!user.scram.empty()) text += ", SCRAM";
    for (const std::string& subject : user.subjects)
        text += ", " + subject;
    for (const std::string& port : user.open_ports)
        text += ", no login at the " + port + " port";
    for (const admin::Token& token : user.tokens)
        text += (is_token_id(token.id) ? ", token " : ", key ") + token.id;
    return text.empty() ? "none" : text.substr(2);
}

void print_users(const json::Value& value, const Arguments&) {
    const auto reply = admin::from_json<admin::Users>(value);
    json::Array people, roles;
    for (const admin::User& user : reply.users) {
        std::string rights = user.rules;
        for (const std::string& role : user.roles)
            rights += (rights.empty() ? "" : " ") + role;
        if (user.connections_max)
            rights += " connections-max=" + std::to_string(user.connections_max);
        if (user.commands_per_second)
            rights += " commands-per-second=" + std::to_string(user.commands_per_second);
        people.add(json::Object()
                       .add("name", user.name)
                       .add("source", user.source)
                       .add("login", logins_of(user))
                       .add("rights", rights));
    }
    for (const admin::Role& role : reply.roles)
        if (!role.built_in)
            roles.add(json::Object().add("name", role.name).add("rules", role.rules));
    const auto tables = json::Object().add("users", people).add("roles", roles);
    std::fputs(generic_text(json::parse_or_null(tables.text())).c_str(), stdout);
    if (reply.next)
        std::fprintf(stderr, "There are more users. To list them, add: --after '%s'\n",
                     without_controls(*reply.next).c_str());
    if (!reply.acls.empty() || !reply.quotas.empty()) std::puts("");
    for (const std::string& acl : reply.acls)
        std::printf("acl %s\n", without_controls(acl).c_str());
    for (const std::string& quota : reply.quotas)
        std::printf("quota %s\n", without_controls(quota).c_str());
}

Parameter name_parameter(const char* help = "Name of the user") {
    return {.name = "name", .help = help, .position = "name", .required = true};
}

Parameter rules_parameter(const char* help) {
    return {.name = "rules", .help = help, .secret = true};
}

std::vector<Parameter> user_parameters(std::vector<Parameter> more) {
    std::vector<Parameter> all{
        name_parameter(),
        {.name = "role",
         .help = "Roles of the user, separated by commas: admin, writer, reader, observer, or a "
                 "stored role",
         .local = true},
        {.name = "keys",
         .help = "Limit the roles to the keys and channels that match these patterns, separated "
                 "by commas; by default, a new user has all, and another user keeps its patterns",
         .local = true},
        rules_parameter("Further rules, in the syntax of ACL SETUSER"),
        {.name = "hash",
         .help = "A hash of asterias user hash, which completes the rule #HASH with its first part",
         .secret = true,
         .http_only = true},
        {.name = "subject",
         .help = "Subject of a client certificate that logs in as this user, such as /CN=shop",
         .local = true},
        {.name = "connections_max",
         .type = Type::Number,
         .help = "Maximum number of the user's connections to each node, or 0 for no limit",
         .local = true},
        {.name = "commands_per_second",
         .type = Type::Number,
         .help = "Maximum number of the user's commands per second on each node, or 0 for no "
                 "limit",
         .local = true}};
    all.insert(all.end(), more.begin(), more.end());
    return all;
}

Operation user_change(const char* name, const char* help, const char* example,
                      std::vector<Parameter> parameters, int (*run)(Invocation&) = nullptr) {
    return {.name = name,
            .help = help,
            .footer = std::string("Example: asterias user ") + example,
            .changes = true,
            .parameters = std::move(parameters),
            .handler = change_users,
            .print = print_change,
            .run = run};
}

Operation key_operation() {
    return user_change(
        "key", "Create or revoke an access key with which a user signs S3 requests",
        "key shop --expires 30d",
        {name_parameter(),
         {.name = "expires",
          .help = "Lifetime, such as 12h, 30d or never; by default, a new key does not expire, "
                  "and a key that is given again keeps its expiry"},
         {.name = "id",
          .help = "Store a key with this ID; its secret is read from ASTERIAS_SECRET_KEY or from "
                  "standard input"},
         {.name = "secret",
          .help = "The secret of the key that id names",
          .secret = true,
          .http_only = true},
         {.name = "revoke", .help = "Revoke the key with this ID"}},
        run_key);
}

AdminReply compare_key(const AdminTarget& target, const Arguments& arguments) {
    const edge::AccountPtr account =
        target.guard.directory()->find(CO_TRY(arguments.required("name")));
    if (!account) co_return fail(Errc::NotFound, "there is no such user");
    json::Array keys;
    bool matches = false;
    for (const users::Token& key : account->user.tokens) {
        if (!key.is_access_key() || key.expires != 0) continue;
        keys.add(users::shown_id(key));
        matches |=
            users::shown_id(key) == arguments.text("id") &&
            runtime::sha256_digits(key.digest) == runtime::sha256_digits(arguments.text("secret"));
    }
    co_return json::Object().add("keys", keys).add("matches", matches);
}

// It counts as a change, so that only a user who could replace the secret may test it.
Operation compare_operation() {
    return {.name = "compare",
            .help = "List a user's access keys that do not expire, and compare the secret of one",
            .changes = true,
            .http_only = true,
            .parameters = {name_parameter(),
                           {.name = "id", .help = "ID of the access key"},
                           {.name = "secret", .help = "The secret to compare", .secret = true}},
            .handler = compare_key};
}

Operation list_operation() {
    return {.name = "list",
            .help = "List the users and roles, and Kafka's ACLs and quotas",
            .footer = "Example: asterias user list",
            .parameters =
                {{.name = "prefix", .help = "List only the users whose names begin with this text"},
                 {.name = "after",
                  .help = "Begin after this name, which is `next` of the previous page"},
                 {.name = "limit",
                  .type = Type::Number,
                  .help = "Maximum number of users on the page; by default and at most, 2000"}},
            .handler = list_users,
            .print = print_users};
}

Operation import_operation() {
    return user_change(
        "import", "Import the users of Redis or Mosquitto from their files; other users are kept",
        "import users.acl",
        {{.name = "file",
          .help = "ACL file of Redis, or password file of Mosquitto",
          .position = "file",
          .required = true,
          .local = true},
         {.name = "format",
          .help = "Format of the file: redis or mosquitto",
          .local = true,
          .fallback = "redis"},
         {.name = "acl",
          .help = "ACL file of Mosquitto; without it, the users may use all topics",
          .local = true},
         {.name = "replace",
          .type = Parameter::Type::Flag,
          .help = "Overwrite the imported users and roles that differ from the file, and add "
                  "removed users again"},
         {.name = "rules", .help = "The text of the file", .secret = true, .http_only = true}},
        run_user_import);
}

AdminReply end_sessions(const AdminTarget& target, const Arguments&) {
    const edge::Actor actor{target.user, target.address, "http"};
    CO_TRY(co_await target.guard.passes()->end_all(target.access.shard(), actor));
    co_return json::Object().add("ended", true);
}

Operation end_sessions_operation() {
    return {.name = "end-sessions",
            .help = "End all sessions of the console, and all temporary keys of S3",
            .footer = "Example: asterias user end-sessions",
            .changes = true,
            .handler = end_sessions,
            .print = [](const json::Value&, const Arguments&) {
                std::puts("All sessions and temporary keys have ended.");
            }};
}

AdminReply hand_over(const AdminTarget& target, const Arguments& arguments) {
    const edge::Actor actor{target.user, target.address, "http"};
    const std::string name = CO_TRY(arguments.required("name"));
    const std::string subject = CO_TRY(arguments.required("subject"));
    CO_TRY(co_await target.guard.passes()->hand_over(actor, name, subject));
    co_return json::Object().add("name", name);
}

Operation hand_over_operation() {
    return {.name = "hand-over",
            .help = "Give the name of a provider's user, with its rights, to another subject",
            .footer = "Example: asterias user hand-over oidc:ann@example.com 4711",
            .changes = true,
            .parameters = {name_parameter(),
                           {.name = "subject",
                            .help = "Claim sub of the person at the present issuer",
                            .position = "subject",
                            .required = true}},
            .handler = hand_over,
            .print = [](const json::Value&, const Arguments&) {
                std::puts("The name now belongs to that subject.");
            }};
}

AdminReply list_temporary_keys(const AdminTarget& target, const Arguments& arguments) {
    auto all = target.guard.passes()->temporary_keys(target.access.wall().millis() / 1000);
    if (arguments.has("name"))
        std::erase_if(all.keys,
                      [&](const auto& key) { return key.user != arguments.text("name"); });
    co_return admin::to_json(all);
}

// Each node knows its own short-lived keys.
int run_temporary_keys(Invocation& call) {
    auto replies = call.ask_every_node(call.arguments);
    edge::TemporaryKeys all{.complete = !replies.empty()};
    replies[0] = TRY_OR_EXIT(call.ask());
    std::set<std::string> ids;
    for (const auto& [node, text] : replies) {
        const auto some = admin::from_text<edge::TemporaryKeys>(text);
        all.complete = all.complete && some.complete;
        for (const edge::TemporaryKey& key : some.keys)
            if (ids.insert(key.id).second) all.keys.push_back(key);
    }
    std::ranges::sort(all.keys, {}, &edge::TemporaryKey::expires);
    if (call.caller.json) return call.print(admin::to_json(all).text() + "\n", "");
    for (const edge::TemporaryKey& key : all.keys)
        std::printf("%s  until %s  %s  %s\n", key.id.c_str(), utc_text(key.expires * 1000).c_str(),
                    without_controls(key.user).c_str(), without_controls(key.subject).c_str());
    if (all.keys.empty()) std::puts("No temporary key is known.");
    if (!all.complete)
        call.caller.tell(
            "the list may lack keys, because a node is down or has started within the last hour, "
            "or there are too many (sts-keys-listed-max, "
            "sts-keys-stored-max)");
    return kDone;
}

Operation temporary_keys_operation() {
    return {.name = "temporary-keys",
            .help = "List the temporary keys of S3 that have not expired",
            .footer = "Example: asterias user temporary-keys oidc:ann@example.com",
            .parameters = {{.name = "name", .help = "Name of one user", .position = "name"}},
            .handler = list_temporary_keys,
            .run = run_temporary_keys};
}

Operation quota_operation() {
    return user_change(
        "quota", "Limit the bytes that Kafka clients produce and consume on each node",
        "quota shop --producer-byte-rate 10MiB",
        {{.name = "name",
          .help = "Name of the user, or * for each user without a quota of its own",
          .position = "name"},
         {.name = "client_id",
          .help = "Apply the quota only to this client ID, or with * to each client ID separately"},
         {.name = "producer_byte_rate",
          .type = Type::Size,
          .help = "Bytes per second that may be produced, or 0 to remove this quota"},
         {.name = "consumer_byte_rate",
          .type = Type::Size,
          .help = "Bytes per second that may be consumed, or 0 to remove this quota"}});
}

}  // namespace

port::Task<Result<>> remember_users(const AdminTarget& target, ImportMemory imported) {
    while (true) {
        const auto stored =
            CO_TRY(co_await stream::read_key(target.access, trust::kImportedUsersKey));
        ImportMemory memory = ImportMemory::decode(stored.value).value_or(ImportMemory());
        memory.add(imported);
        const stream::Versioned<Bytes> next{stored.version, memory.encode()};
        if (CO_TRY(co_await stream::write_key(target.access, trust::kImportedUsersKey, next)))
            co_return Result<>();
    }
}

AdminCommand user_command() {
    const Parameter no_password{
        .name = "no_password",
        .type = Type::Flag,
        .help = "Set no password; the user can log in only with a token or a certificate",
        .local = true};
    const Parameter new_password{
        .name = "new_password",
        .type = Type::Flag,
        .help = "Replace the user's passwords with one from standard input",
        .local = true};
    const Parameter adopt{.name = "adopt",
                          .type = Type::Flag,
                          .help = "Add the user although policies or ACLs of buckets name it"};
    const Parameter login{.name = "login",
                          .type = Type::Switch,
                          .help = "Enable the user",
                          .off_help = "Disable the user, and close its connections",
                          .local = true};
    return {
        .name = "user",
        .help = "Manage users, roles and tokens",
        .rights = Rights::Users,
        .patience = seconds(120),
        .operations = {
            user_change("add", "Store a new user; its password is read from standard input",
                        "add shop --role writer --keys 'shop:*'",
                        user_parameters({no_password, adopt}), run_change),
            user_change("set", "Change a user; the change applies at once on all nodes",
                        "set shop --commands-per-second 5000",
                        user_parameters({new_password, login}), run_change),
            user_change("remove", "Remove a user, and close its connections on all nodes",
                        "remove shop", {name_parameter()}),
            list_operation(),
            user_change("token", "Create or revoke a token that logs in as a user",
                        "token shop --expires 30d",
                        {name_parameter(),
                         {.name = "expires",
                          .help = "Lifetime, such as 12h or 30d; by default, there is no expiry"},
                         {.name = "revoke", .help = "Revoke this token, or the one with this ID"}}),
            key_operation(),
            user_change("role", "Store a role, or remove it",
                        "role billing --rules '%R~orders:* ~bills:* +@read +@write'",
                        {name_parameter("Name of the role"),
                         rules_parameter("Rules of the role for commands, keys and channels"),
                         {.name = "remove", .type = Type::Flag, .help = "Remove the role"}}),
            quota_operation(), temporary_keys_operation(), end_sessions_operation(),
            hand_over_operation(), import_operation(), compare_operation()}};
}

}  // namespace asterias::app
