// The findings about the names for which applications were refused. They are judged by the present
// users, so a finding ends as soon as the application owns the name.
#include <algorithm>

#include "base/text.h"
#include "core/catalogue/applications.h"
#include "core/users/owners/claims.h"
#include "core/users/owners/parts.h"
#include "edge/shared/guard.h"
#include "edge/shared/worker.h"
#include "wire/json/writer.h"

namespace asterias::edge_application {
namespace {

constexpr Duration kRefusalShownFor = std::chrono::minutes(10);
// Only the latest refusals are shown, so that one application cannot fill the output.
constexpr size_t kShownOfApplication = 8, kShownOfNode = 32;

std::string shell_quoted(std::string_view text) {
    std::string quoted = "'";
    for (const char letter : text)
        letter == '\'' ? quoted += "'\\''" : quoted += letter;
    return quoted + "'";
}

// An application needs some name of these kinds before it gets a session or a lease.
bool lacks_any_name(const edge::RefusedName& refused) {
    return refused.name == "*" && (refused.kind == "mqtt" || refused.kind == "etcd");
}

// Returns the claims that would cover the name, with the preferred one first. The clients of etcd
// and MQTT use many names within a folder, and those of etcd also read by a prefix.
std::vector<std::string> claims_for(const edge::RefusedName& refused) {
    const std::string start = std::string(refused.kind) + ":";
    const std::string& name = refused.name;
    const bool is_etcd = refused.kind == "etcd";
    if (!is_etcd && refused.kind != "mqtt") return {start + name};
    const char* rest = is_etcd ? "*" : "#";
    if (lacks_any_name(refused))
        return {start + (is_etcd ? "/" : "") + refused.application + "/" + rest};
    std::vector<std::string> claims;
    if (const size_t slash = name.rfind('/'); slash != name.npos && slash > 0)
        claims.push_back(start + name.substr(0, slash + 1) + rest);
    if (is_etcd) claims.push_back(start + name + rest);
    claims.push_back(start + name);
    return claims;
}

bool owns(const edge::Account& account, const edge::RefusedName& refused) {
    const auto covers = [&refused](const users::Claim& claim) {
        return describe(claim).starts_with(std::string(refused.kind) + ":") &&
               (lacks_any_name(refused) || claim.has(refused.name));
    };
    return std::ranges::any_of(users::claims_of(account.name, account.user.application), covers);
}

class RefusedNames final : public edge::Worker {
public:
    explicit RefusedNames(edge::Gateway& gateway) : gateway_(gateway) {}

    void start() override {}
    bool writes() const override { return false; }

    std::vector<admin::Finding> findings() const override {
        const auto refusals = recent();
        const edge::DirectoryPtr known =
            refusals.empty() ? nullptr : gateway_.options.guard->directory();
        if (!known) return {};
        users::Table applications;
        for (const auto& [database, account] : known->applications())
            applications.users[account->name].application = account->user.application;
        std::vector<admin::Finding> found;
        std::map<std::string, std::set<std::string>> advised;
        for (const auto& [time, refused] : refusals) {
            std::set<std::string>& own = advised[refused.application];
            if (own.size() >= kShownOfApplication || found.size() >= kShownOfNode) continue;
            const edge::AccountPtr account = known->find(refused.application);
            if (!account || account->user.application.database == 0 || owns(*account, refused))
                continue;
            const std::string next = advice_for(refused, applications);
            if (!own.insert(next).second) continue;
            const std::string kind = std::string(refused.kind) + ":";
            found.emplace_back(admin::FindingCode::ApplicationNameRefused,
                               "in the last ten minutes, the application " + account->name +
                                   " was refused because it " +
                                   (lacks_any_name(refused)
                                        ? "owns no name of the kind " + kind
                                        : "does not own " + kind + without_controls(refused.name)),
                               next);
        }
        return found;
    }

private:
    // The latest refusal comes first.
    std::vector<std::pair<Instant, edge::RefusedName>> recent() const {
        std::vector<std::pair<Instant, edge::RefusedName>> all;
        if (!gateway_.options.guard) return all;
        gateway_.options.guard->with_audit([&](edge::Audit& audit) {
            std::erase_if(audit.refused_names, [this](const auto& one) {
                return gateway_.now() - one.second > kRefusalShownFor;
            });
            for (const auto& [refused, time] : audit.refused_names)
                all.emplace_back(time, refused);
        });
        std::ranges::sort(all, std::greater());
        return all;
    }

    bool is_confined(const std::string& application) const {
        const auto known = gateway_.about.feed->layout().routes().goals;
        if (!known) return false;
        const auto goal = known->goals.find(catalogue::goal_name_of_application(application));
        return goal != known->goals.end() && goal->second.confines();
    }

    // Returns why `asterias app set` would refuse the claim, or an empty text.
    std::string obstacle_to(const std::string& text, const edge::RefusedName& refused,
                            users::Table applications) const {
        const auto claim = users::parse_claim(text);
        const std::string never = "No application can own this name. ";
        if (!claim) return never + std::string(claim.error()) + ".";
        if (!lacks_any_name(refused) &&
            (refused.name.find_first_of("*;") != refused.name.npos || !claim->has(refused.name)))
            return never + "A list of names cannot express it.";
        if (text == "topic:__consumer_offsets" || text == "topic:__transaction_state")
            return never + "The cluster uses this name itself.";
        users::Application& own = applications.users[refused.application].application;
        own.names.push_back(text);
        if (is_confined(refused.application) && !users::unconfined_claims(own).empty())
            return "The application is confined, and the data of this name would lie in groups "
                   "that all applications share.";
        const auto checked = users::check_claims(applications);
        return checked ? "" : "Another application owns the name: " + checked.error().context + ".";
    }

    std::string advice_for(const edge::RefusedName& refused,
                           const users::Table& applications) const {
        const std::string& name = refused.application;
        std::string obstacle;
        for (const std::string& text : claims_for(refused)) {
            obstacle = obstacle_to(text, refused, applications);
            if (!obstacle.empty()) continue;
            std::string listed;
            for (const users::Claim& claim :
                 users::further_claims(applications.users.at(name).application))
                listed += json::quoted(describe(claim)) + ", ";
            const std::string exact = std::string(refused.kind) + ":" + refused.name;
            const std::string wider = text == exact || lacks_any_name(refused)
                                          ? ""
                                          : " This grants every name with that beginning. To grant "
                                            "only the refused one, write " +
                                                json::quoted(exact) + " instead.";
            return "If the application should own it, run `asterias app set " + name +
                   " --adopt --add-names " + shell_quoted(text) + "`. With an apply file, write " +
                   "`names = [" + listed + json::quoted(text) + "]` and `adopt = true` in [app." +
                   name + "]. The application can then read the data that is already there, and " +
                   "that data is deleted with the application." + wider;
        }
        return "Make the application use another name than " + without_controls(refused.name) +
               ". " + obstacle;
    }

    edge::Gateway& gateway_;
};

}  // namespace

std::unique_ptr<edge::Worker> make_refused_names(edge::Gateway& gateway) {
    return std::make_unique<RefusedNames>(gateway);
}

}  // namespace asterias::edge_application
