#include "core/users/mosquitto.h"

#include <algorithm>

#include "base/ascii.h"
#include "base/text.h"
#include "core/users/mqtt.h"
#include "core/users/rules.h"

namespace asterias::users {
namespace {

struct MosquittoAcl {
    // Each text is a list of rules, with a space before each.
    std::string anonymous, patterns;
    std::map<std::string, std::string, std::less<>> users;
};

std::string_view without_blanks(std::string_view text) {
    constexpr std::string_view kSpaces = " \t\r";
    text.remove_prefix(std::min(text.find_first_not_of(kSpaces), text.size()));
    return text.substr(0, text.find_last_not_of(kSpaces) + 1);
}

// Removes the text up to the separator from `rest`, and returns it.
std::string_view take_until(std::string_view& rest, char separator) {
    const std::string_view first = rest.substr(0, rest.find(separator));
    rest.remove_prefix(std::min(first.size() + 1, rest.size()));
    return without_blanks(first);
}

std::unexpected<Error> wrong_line(const char* file, size_t number, std::string_view why) {
    return fail(Errc::InvalidArgument,
                "line " + std::to_string(number) + " of the " + file + ": " + std::string(why));
}

// `rest` follows the word topic or pattern. Only a pattern has %u and %c.
std::optional<MqttRule> rule_of_line(std::string_view rest, bool is_pattern) {
    MqttRule rule;
    if (rest.contains(' ')) {
        const std::string_view word = take_until(rest, ' ');
        if (word != "read" && word != "write" && word != "deny" && word != "readwrite")
            return std::nullopt;
        rule.access = word == "read"    ? kRead
                      : word == "write" ? kWrite
                      : word == "deny"  ? kAny
                                        : kReadWrite;
    }
    rest = without_blanks(rest);
    if (!is_mqtt_filter(rest)) return std::nullopt;
    while (!rest.empty()) {
        const bool is_name = is_pattern && (rest.starts_with("%u") || rest.starts_with("%c"));
        rule.filter += is_name ? "%" : escaped(rest.substr(0, 1));
        rest.remove_prefix(1);
    }
    return rule;
}

Result<MosquittoAcl> read_mosquitto_acl(std::string_view text) {
    MosquittoAcl acl;
    std::string* present = &acl.anonymous;
    for (size_t number = 1; !text.empty(); ++number) {
        std::string_view rest = take_until(text, '\n');
        if (rest.empty() || rest.starts_with('#')) continue;
        const std::string_view word = take_until(rest, ' ');
        rest = without_blanks(rest);
        if (word == "user" && !rest.empty()) {
            present = &acl.users[std::string(rest)];
            continue;
        }
        const auto rule = rule_of_line(rest, word == "pattern");
        if (!rule || (word != "topic" && word != "pattern"))
            return wrong_line("ACL file", number,
                              "a line is user NAME, or topic or pattern with read, write, "
                              "readwrite or deny and a topic filter");
        (word == "pattern" ? acl.patterns : *present) += " " + describe(*rule);
    }
    return acl;
}

}  // namespace

Result<Translation> from_mosquitto(
    std::string_view passwords, std::optional<std::string_view> acl_text,
    const std::function<Result<std::string>(std::string_view password)>& hash_of) {
    const MosquittoAcl acl =
        TRY(read_mosquitto_acl(acl_text.value_or("pattern #\npattern $SYS/#")));
    std::map<std::string, std::string, std::less<>> logins;
    for (size_t number = 1; !passwords.empty(); ++number) {
        std::string_view rest = take_until(passwords, '\n');
        if (rest.empty() || rest.starts_with('#')) continue;
        const std::string_view name = take_until(rest, ':'), password = without_blanks(rest);
        const bool is_hash = password.starts_with("$6$") || password.starts_with("$7$");
        if (password.empty() || (!is_hash && password.starts_with('$')))
            return wrong_line("password file", number,
                              "a line is NAME:PASSWORD, and a hash begins with $6$ or $7$");
        const std::string hash = is_hash ? escaped(password) : TRY(hash_of(password));
        if (!logins.emplace(name, " #" + hash).second)
            return wrong_line("password file", number, "an earlier line has the same user");
    }
    Translation made{"role mosquitto" + acl.patterns + "\n", {}};
    if (!acl.anonymous.empty())
        made.left_out.push_back(
            "The rules for anonymous clients were left out. To apply them, run: asterias user set "
            "default --rules 'reset on nopass role=mosquitto" +
            without_controls(acl.anonymous) + "'");
    for (const auto& [name, rules] : acl.users)
        logins.try_emplace(name);
    for (const auto& [name, login] : logins) {
        if (name == kDefault || !check_user_name(name)) {
            made.left_out.push_back("The user '" +
                                    without_controls(name.substr(0, kUserNameBytesMax)) +
                                    "' was left out. A name has 1 to 128 bytes and no space, and "
                                    "is not default.");
            continue;
        }
        const auto own = acl.users.find(name);
        made.text.append("user ").append(name).append(" on").append(login).append(
            " role=mosquitto");
        made.text.append(own == acl.users.end() ? "" : own->second).append("\n");
    }
    return made;
}

}  // namespace asterias::users
