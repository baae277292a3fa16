#include "service/site/findings.h"

#include "core/site/limits.def"
#include "core/site/phase.h"

namespace asterias::site {
namespace {

using admin::Finding;
using admin::FindingCode;

constexpr int64_t kSilenceMs = kSilenceMax / milliseconds(1);

std::string in_seconds(int64_t millis) { return std::to_string(millis / 1000) + " s"; }

bool is_in(const admin::Site& site, Phase phase) { return site.phase == word_of(phase); }

std::string with_cause(const std::optional<std::string>& cause) {
    return cause ? " (" + *cause + ")" : "";
}

std::string advice_in_switch(const admin::Site& site) {
    if (is_in(site, Phase::Promoting))
        return "Wait, and start the nodes that are down. To go on without a replica of an ap "
               "keyspace, run asterias site promote --force";
    if (is_in(site, Phase::HandedOver))
        return "Wait, or run asterias site cancel at the standby. If the standby is lost, run "
               "asterias site remove --force here";
    return "Wait, or run asterias site cancel at the standby";
}

Finding about_silence(const admin::Site& site) {
    const std::string how = " has not answered for " +
                            in_seconds(static_cast<int64_t>(site.peer->silent_ms.value_or(0))) +
                            with_cause(site.peer->error);
    if (site.role == "primary" && !is_in(site, Phase::Serving))
        return {FindingCode::SiteUnreachable, "the standby site" + how,
                "Repair the link, or start the standby"};
    if (site.role == "standby")
        return {FindingCode::SiteUnreachable, "the primary site" + how,
                "Repair the link, or correct its address with asterias site set --peer-address. "
                "If the primary is lost, run asterias site promote --force"};
    return {FindingCode::SiteUnreachable,
            "the standby site" + how +
                ". If it has been promoted, both sites take writes, and those of this site will "
                "be lost",
            "Run asterias site at the standby. If it was promoted, keep clients away from this "
            "site. If it is lost, run asterias site remove here"};
}

std::optional<Finding> about_standby(const admin::Site& site) {
    if (site.diverged)
        return Finding(
            FindingCode::StandbyDiverged,
            "the standby has writes that the primary lacks, so it keeps its data and does not "
            "follow that primary. The primary was put back to a copy of its disks, was "
            "recovered, or is a clone",
            "At a clone, run asterias site remove. Otherwise choose at the standby: asterias "
            "site follow --discard keeps the primary's data, and asterias site promote --force "
            "keeps the standby's");
    if (!site.lag_ms)
        return Finding(FindingCode::StandbyCopying,
                       "the standby has no complete copy yet, so it cannot be promoted. Groups "
                       "left: " +
                           std::to_string(site.groups_to_copy) + with_cause(site.waits_for),
                       "Wait. asterias site shows how much has been copied");
    if (*site.lag_ms <= kSilenceMs) return std::nullopt;
    return Finding(FindingCode::StandbyLagging,
                   "the standby is " + in_seconds(*site.lag_ms) +
                       " behind the primary, and a forced promotion would lose the writes of "
                       "that time" +
                       with_cause(site.waits_for),
                   "Run asterias why at both sites. Every keyspace needs a leader at each, and "
                   "the link must carry all writes");
}

}  // namespace

std::vector<Finding> findings_of(const admin::Site& site) {
    std::vector<Finding> all;
    const bool answers = site.peer && site.peer->answers;
    const bool is_settled = is_in(site, Phase::Serving) || is_in(site, Phase::Following);
    if (site.role == "fenced")
        all.emplace_back(FindingCode::SiteSuperseded,
                         "the other site was promoted by force, so this site takes no writes. It "
                         "may have writes that the other site lacks" +
                             with_cause(site.waits_for),
                         "Send clients to the other site, and save what you need from this one. "
                         "Then run asterias site follow --discard");
    else if (!is_settled || site.wants_switch)
        all.emplace_back(FindingCode::SiteSwitching,
                         "the sites are switching their roles, and this one is in the phase " +
                             site.phase + with_cause(site.waits_for),
                         advice_in_switch(site));
    if (site.lacks_schedule && is_in(site, Phase::Serving))
        all.emplace_back(FindingCode::SiteUnscheduled,
                         "no scheduled backups are made, because only the other site has a "
                         "schedule, and this site is the primary",
                         "Run asterias backup schedule STORE here. To do without a schedule, run "
                         "asterias backup schedule --off at the other site");
    if (site.peer_may_write)
        all.emplace_back(FindingCode::SitesMayBothWrite,
                         "this site was promoted by force, and the old primary has not confirmed "
                         "that it has stopped taking writes" +
                             with_cause(site.peer ? site.peer->error : std::nullopt),
                         "Keep clients away from the old site. It stops as soon as either site "
                         "reaches the other. If it is gone for good, run asterias site remove "
                         "--force");
    else if (site.peer && !answers && site.role != "fenced" &&
             std::cmp_greater(site.peer->silent_ms.value_or(0), kSilenceMs))
        all.push_back(about_silence(site));
    if (!answers || !is_settled || site.peer_may_write) return all;
    const bool is_primary = is_in(site, Phase::Serving);
    if (is_primary && site.peer->phase == word_of(Phase::Serving))
        all.emplace_back(FindingCode::SitesMayBothWrite, "both sites are primaries",
                         "Keep clients away from one site, and run asterias site remove at both");
    else if (is_primary && site.peer->phase == word_of(Phase::Fenced))
        all.emplace_back(
            FindingCode::StandbyCopying, "the old primary does not follow this site yet",
            "It may have writes that this site lacks. Save what you need from it, and then run "
            "asterias site follow --discard there");
    else if (!is_primary && site.peer->phase == site.phase && site.waits_for)
        all.emplace_back(
            FindingCode::StandbyDiverged,
            "both sites are standbys, so no site takes writes. One was put back to a copy of "
            "its disks from before its promotion",
            "Run asterias site promote --force at the site whose data you keep, and then "
            "asterias site follow --discard at the other");
    else if (auto found = about_standby(site))
        all.push_back(std::move(*found));
    return all;
}

}  // namespace asterias::site
