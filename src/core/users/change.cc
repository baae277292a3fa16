#include "core/users/change.h"

#include <algorithm>
#include <set>
#include <utility>

#include "base/text.h"
#include "core/users/roles.h"
#include "core/users/rules.h"

namespace asterias::users {
namespace {

using Kind = Edit::Kind;

std::string quoted(std::string_view name) {
    return "'" + without_controls(name.substr(0, kUserNameBytesMax)) + "'";
}

bool is_about_role(const Edit& edit) {
    return edit.kind == Kind::SetRole || edit.kind == Kind::RemoveRole;
}

// A stored user, one of the settings file, or `default`.
std::optional<User> existing_user(const Table& table, const std::string& name,
                                  const UserMap& configured) {
    if (const auto found = table.users.find(name); found != table.users.end()) return found->second;
    const UserMap others = all_users({.guests = table.guests}, configured);
    const auto found = others.find(name);
    return found == others.end() ? std::nullopt : std::optional(found->second);
}

Result<void> edit_tokens(User& user, const Edit& edit, int64_t second) {
    if (edit.kind == Kind::RevokeToken &&
        std::erase_if(user.tokens, [&](const Token& t) { return t.id == edit.token.id; }) == 0)
        return fail(Errc::NotFound,
                    "user " + quoted(edit.name) +
                        " has no token with this id; asterias user list shows them");
    if (edit.kind != Kind::AddToken) return {};
    std::erase_if(user.tokens, [second](const Token& t) { return !t.is_valid_at(second); });
    if (user.tokens.size() >= kUserTokensMax)
        return fail(Errc::Limit, "a user may have at most 100 tokens (user-tokens-max)");
    user.tokens.push_back(edit.token);
    return {};
}

Result<void> edit_user(Table& table, const Edit& edit, const Surroundings& around) {
    TRY(check_user_name(edit.name));
    const std::optional<User> before = existing_user(table, edit.name, around.configured);
    if (before && edit.kind == Kind::AddUser)
        return fail(Errc::Conflict,
                    "user " + quoted(edit.name) + " exists already; asterias user set changes it");
    if (!before && edit.kind != Kind::AddUser && edit.kind != Kind::SetUser &&
        edit.kind != Kind::ReplaceUser)
        return fail(Errc::NotFound, "there is no user " + quoted(edit.name));
    User user = before.value_or(User());
    if (edit.kind == Kind::ReplaceUser) user = {.serial = user.serial, .tokens = user.tokens};
    user = TRY(with_rules(std::move(user), edit.rules, around.vocabulary));
    TRY(edit_tokens(user, edit, around.second));
    if (edit.name == kDefault && user.no_password && !around.configured.empty())
        return fail(Errc::Conflict,
                    "the user default needs a password, because the settings file of this node "
                    "has [users]");
    if (user.serial == 0) user.serial = ++table.last_serial;
    table.users[edit.name] = std::move(user);
    return {};
}

Result<void> remove_user(Table& table, const std::string& name, const UserMap& configured) {
    if (name == kDefault) return fail(Errc::Conflict, "The 'default' user cannot be removed");
    if (table.users.erase(name) > 0 || !configured.contains(name)) return {};
    return fail(Errc::Conflict, "user " + quoted(name) +
                                    " is in [users] of the settings file. Remove it there, or "
                                    "disable it on all nodes with the rule off");
}

Result<void> edit_role(Table& table, const Edit& edit, const Vocabulary& vocabulary) {
    TRY(check_user_name(edit.name));
    if (std::ranges::count(kBuiltInRoles, edit.name))
        return fail(Errc::Conflict, "the role " + edit.name + " is built in, and cannot change");
    if (edit.name.contains('~'))
        return fail(Errc::InvalidArgument, "the name of a role cannot contain ~");
    if (edit.kind == Kind::SetRole)
        table.roles[edit.name] = TRY(with_rules(Selectors(1), edit.rules, vocabulary));
    else if (table.roles.erase(edit.name) == 0)
        return fail(Errc::NotFound, "there is no role " + quoted(edit.name));
    return {};
}

void remove_others(Table& table, const Change& change) {
    std::set<std::pair<bool, std::string>> named;
    for (const Edit& edit : change.edits)
        named.emplace(is_about_role(edit), edit.name);
    // Without its entry, `default` would be open again.
    named.emplace(false, kDefault);
    std::erase_if(table.users,
                  [&](const auto& one) { return !named.contains({false, one.first}); });
    std::erase_if(table.roles, [&](const auto& one) { return !named.contains({true, one.first}); });
}

Result<void> check_references(const Table& table) {
    std::map<std::string_view, std::string_view> owners;
    for (const auto& [name, user] : table.users) {
        for (const Binding& binding : user.roles)
            if (!std::ranges::count(kBuiltInRoles, binding.role) &&
                !table.roles.contains(binding.role))
                return fail(Errc::Conflict, "user " + quoted(name) + " would have the role " +
                                                quoted(binding.role) +
                                                ", which would not exist. The built-in roles are "
                                                "admin, writer, reader and observer");
        for (const std::string& subject : user.subjects)
            if (const auto [owner, is_new] = owners.emplace(subject, name); !is_new)
                return fail(Errc::Conflict, "the users " + quoted(owner->second) + " and " +
                                                quoted(name) + " would have the same subject");
    }
    return {};
}

// A token that expires does not count, because the cluster would be locked then.
bool has_administrator(const Table& table, const Surroundings& around) {
    return std::ranges::any_of(all_users(table, around.configured), [&](const auto& one) {
        const User& user = one.second;
        const bool logs_in = user.no_password || !user.passwords.empty() ||
                             !user.subjects.empty() ||
                             std::ranges::count(user.tokens, 0, &Token::expires);
        return user.enabled && logs_in && is_administrator(table, user, around.vocabulary);
    });
}

}  // namespace

bool is_administrator(const Table& table, const User& user, const Vocabulary& vocabulary) {
    return Rights(selectors_of(table, user), vocabulary).runs(vocabulary.edits_users);
}

Result<Table> changed(const Table& table, const Change& change, const Surroundings& around) {
    Table next = table;
    if (change.removes_others) remove_others(next, change);
    for (const Edit& edit : change.edits)
        TRY(is_about_role(edit)             ? edit_role(next, edit, around.vocabulary)
            : edit.kind == Kind::RemoveUser ? remove_user(next, edit.name, around.configured)
                                            : edit_user(next, edit, around));
    if (change.demotes_guests) next.guests = std::max(next.guests, Guests::Data);
    TRY(check_references(next));
    if (next.users.size() > kUsersMax || next.roles.size() > kUsersMax)
        return fail(Errc::Limit, "a cluster stores at most 1000 users and 1000 roles (users-max)");
    if (encode(next).size() > kUsersBytesMax)
        return fail(Errc::Limit,
                    "all users together may take 512 KiB (users-bytes-max); put "
                    "rules that several users have into a role");
    if (!has_administrator(next, around) && has_administrator(table, around))
        return fail(Errc::Conflict,
                    "nothing was done: no administrator could log in afterwards. Add one first: "
                    "asterias user add NAME --role admin");
    return next;
}

Result<Change> parse_acl_file(std::string_view text) {
    Change change;
    std::set<std::pair<std::string, std::string>> seen;
    for (size_t number = 1; !text.empty(); ++number) {
        const size_t end = std::min(text.find('\n'), text.size() - 1) + 1;
        const std::vector<std::string> words = split_rules(text.substr(0, end));
        text.remove_prefix(end);
        if (words.empty() || words[0].starts_with('#')) continue;
        const auto wrong = [number](const std::string& why) {
            return fail(Errc::InvalidArgument, "line " + std::to_string(number) + ": " + why);
        };
        if (words.size() < 2 || (words[0] != "user" && words[0] != "role"))
            return wrong("a line begins with user NAME or role NAME");
        if (!seen.emplace(words[0], words[1]).second)
            return wrong("Duplicate " + words[0] + " " + quoted(words[1]) + " found");
        if (seen.size() > 2 * kUsersMax) return wrong("there are too many users (users-max)");
        auto rules = join_selectors(std::span(words).subspan(2));
        if (!rules) return wrong(rules.error().context);
        change.edits.push_back(
            {words[0] == "user" ? Kind::ReplaceUser : Kind::SetRole, words[1], std::move(*rules)});
    }
    return change;
}

std::string acl_file_of(const Table& table) {
    std::string text;
    for (const auto& [name, selectors] : table.roles)
        text += "role " + name + " " + describe(selectors) + "\n";
    for (const auto& [name, user] : table.users)
        text += "user " + name + " " + describe(user) + "\n";
    return text;
}

std::string describe(const Change& change) {
    constexpr std::string_view kVerbs[] = {"add user",     "set user",     "set user",
                                           "replace user", "remove user",  "set role",
                                           "remove role",  "add token of", "revoke token of"};
    std::string text = change.removes_others ? "remove all others" : "";
    for (const Edit& edit : change.edits) {
        text.append(text.empty() ? "" : "; ").append(kVerbs[std::to_underlying(edit.kind)]);
        text += " " + without_secret(edit.name);
        for (const std::string& rule : edit.rules)
            text += " " + without_secret(rule);
        if (!edit.token.id.empty()) text += " " + edit.token.id;
    }
    return text;
}

}  // namespace asterias::users
