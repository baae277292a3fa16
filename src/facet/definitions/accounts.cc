#include "facet/definitions/accounts.h"

#include <algorithm>

#include "core/users/rabbitmq.h"
#include "core/users/rules.h"

namespace asterias::definitions {
namespace {

// Older versions write the tags as one text with commas.
std::vector<std::string> tags_of(const json::Value& user) {
    std::string all = user.string("tags");
    for (const json::Value& tag : user.array("tags"))
        all.append(",").append(tag.text.view());
    std::ranges::replace(all, ',', ' ');
    return users::split_rules(all);
}

std::string reason_to_leave_user(const std::string& name, const std::string& importer) {
    if (name == "guest")
        return "RabbitMQ admits it only from its own machine, and the cluster would admit it from "
               "anywhere. If clients use it, create it with asterias user add";
    if (name == users::kDefault) return "this name is that of the clients without a password";
    if (name == importer) return std::string(kImporterStays);
    const auto checked = users::check_user_name(name);
    return checked ? "" : checked.error().context;
}

class Accounts {
public:
    void add_user(const json::Value& given, const std::string& importer) {
        const std::string name = given.string("name"), hash = given.string("password_hash");
        Entry entry{"user", "", name, {"ACL", "SETUSER", name, "on", "resetpass", "resettags"}};
        entry.reason = reason_to_leave_user(name, importer);
        if (const std::string password = given.string("password"); !password.empty()) {
            entry.command.push_back(">" + password);
        } else if (!hash.empty()) {
            const auto rule = users::rabbitmq_hash_rule(given.string("hashing_algorithm"), hash);
            if (rule) entry.command.push_back(*rule);
            if (!rule && entry.reason.empty()) entry.reason = rule.error().context;
        } else if (entry.reason.empty()) {
            if (lacks_hashes) entry.command = {"ACL", "SETUSER", name, "resettags"};
            leave_out("login of user", "", name,
                      "the user has no password; give it one, or the subject of its certificate, "
                      "with asterias user set");
        }
        for (const std::string& tag : tags_of(given)) {
            entry.command.push_back(users::tag_rule(tag));
            if (tag == "administrator") entry.command.emplace_back(kAdminRole);
        }
        if (entry.reason.empty()) add_limits(entry, given["limits"]);
        if (!entry.reason.empty()) entry.command.clear();
        positions_[name] = entries.size();
        entries.push_back(std::move(entry));
    }

    void add_rule(const char* kind, const json::Value& given, std::string rule) {
        const auto user = positions_.find(given.string("user"));
        if (user == positions_.end())
            leave_out(kind, given.string("vhost"), given.string("user"),
                      "the file does not have this user");
        else if (Entry& entry = entries[user->second]; entry.reason.empty())
            entry.command.push_back(std::move(rule));
    }

    std::vector<Entry> entries;
    // An export of Asterias has only the hashes of RabbitMQ's form, so other passwords must stay.
    bool lacks_hashes = false;

private:
    // A negative limit is none. The cluster has no limit of 0, so such a user is disabled.
    void add_limits(Entry& entry, const json::Value& limits) {
        const std::string connections = limits.string("max-connections");
        if (connections == "0")
            entry.command.emplace_back("off");
        else if (!connections.empty() && connections[0] != '-')
            entry.command.push_back("connections-max=" + connections);
        if (limits.has("max-channels"))
            leave_out("limit of user", "", entry.name, "max-channels is not supported");
    }

    void leave_out(const char* kind, std::string vhost, std::string name, const char* reason) {
        entries.push_back({kind, std::move(vhost), std::move(name), {}, reason});
    }

    std::map<std::string, size_t> positions_;  // in `entries`, by user
};

}  // namespace

void follow_demotion(Entry& user) {
    const auto rules = user.command.begin() + 3;
    if (std::find(rules, user.command.end(), kAdminRole) == user.command.end())
        user.command.push_back("-" + std::string(kAdminRole));
}

Result<std::vector<Entry>> read_accounts(const Export& all, const std::string& importer) {
    Accounts accounts;
    accounts.lacks_hashes = all.outline().string("product_name") == "Asterias";
    TRY(all.for_each("users", [&](const json::Value& one) { accounts.add_user(one, importer); }));
    TRY(all.for_each("permissions", [&accounts](const json::Value& one) {
        const users::Permission permission{one.string("vhost"), one.string("configure"),
                                           one.string("write"), one.string("read")};
        accounts.add_rule("permission", one, users::describe(permission));
    }));
    TRY(all.for_each("topic_permissions", [&accounts](const json::Value& one) {
        const users::TopicPermission permission{one.string("vhost"), one.string("exchange"),
                                                one.string("write"), one.string("read")};
        accounts.add_rule("topic permission", one, users::describe(permission));
    }));
    return std::move(accounts.entries);
}

}  // namespace asterias::definitions
