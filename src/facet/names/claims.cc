#include "facet/names/claims.h"

#include <utility>

#include "base/ascii.h"

namespace asterias::names {
namespace {

constexpr std::string_view kReachTexts[] = {"", "target", "nothing"};

bool cut_digits(std::string_view& text) {
    const size_t digits = std::min(text.find_first_not_of("0123456789"), text.size());
    text.remove_prefix(digits);
    return digits > 0;
}

}  // namespace

bool is_made_for(std::string_view id, std::string_view service) {
    if (take_prefix(service, "agents/"))
        return (take_prefix(id, "agent-") || take_prefix(id, "dead-agent-")) && cut_digits(id) &&
               id.empty();
    if (!take_prefix(service, "sql/")) return false;
    const std::string_view server = service.substr(0, service.find('/'));
    const std::string_view rest = service.substr(server.size());
    if (take_prefix(id, "sql-db-")) return rest == "/databases";
    if (take_prefix(id, "sql-new-")) return id == server;
    return rest == "/copies" && take_prefix(id, "sql-copy-") && cut_digits(id) &&
           take_prefix(id, "-") && id == server;
}

Rule rule_of_link(const std::string& name, Reach reach) {
    return {"link " + name, std::string(kReachTexts[std::to_underlying(reach)])};
}

Reach reach_in(std::string_view rule_text) {
    if (rule_text.empty()) return Reach::All;
    return rule_text == kReachTexts[1] ? Reach::Target : Reach::Nothing;
}

std::string barring_link(const Directory& directory, std::string_view name) {
    Path path;
    path.append(name);
    for (size_t links = 0; links < kLinksMax; ++links) {
        const size_t whole = path.view().size();
        std::string used;
        const Hop hop = follow_link(path, [&](std::string_view part) {
            const Meaning meaning = directory.meaning(part);
            if (!meaning.link.empty()) used = part;
            return meaning;
        });
        if (hop != Hop::Link) break;
        const auto rule = directory.rules().find(rule_of_link(used).key);
        if (rule == directory.rules().end()) continue;
        const Reach reach = reach_in(*rule->second.text);
        if (reach == Reach::Nothing || (reach == Reach::Target && used.size() < whole)) return used;
    }
    return {};
}

}  // namespace asterias::names
