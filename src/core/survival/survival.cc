#include "core/survival/survival.h"

#include <algorithm>
#include <functional>

#include "base/text.h"

namespace asterias::survival {
namespace {

using admin::Margin;
using admin::Margins;

enum class Harm : uint8_t { Loss, Outage };

constexpr size_t kReasonsNamed = 3;

void add_once(std::vector<std::string>& texts, std::string text) {
    if (std::ranges::find(texts, text) == texts.end()) texts.push_back(std::move(text));
}

std::string with_lack(std::string text, const Spread& spread) {
    return spread.lack.empty() ? text : text + ", because " + spread.lack;
}

uint32_t promised_serving(const Spread& spread) {
    return spread.promised_serving.value_or(spread.promised);
}

// Returns the lowest value of `measure` among the conditions that prevent this harm.
int64_t lowest(const Spread& spread, Harm harm, const auto& measure) {
    int64_t least = measure(spread.holders, spread.needed);
    for (const Need& need : harm == Harm::Loss ? spread.to_keep : spread.to_serve)
        least = std::min(least, measure(need.nodes, need.count));
    return least;
}

bool holds_without(const Spread& spread, Harm harm, const std::set<NodeId>& gone) {
    return lowest(spread, harm, [&gone](const std::vector<NodeId>& nodes, int64_t count) {
               return std::ranges::count_if(nodes, [&](NodeId n) { return !gone.contains(n); }) -
                      count;
           }) >= 0;
}

// Names a broken link if none of the remaining voters would reach enough others to be elected.
std::string cut_without(const Picture& picture, const Spread& spread,
                        const std::set<NodeId>& gone) {
    if (!spread.is_raft_group || picture.cuts.empty()) return {};
    for (Need need : spread.to_serve) {
        std::erase_if(need.nodes, [&gone](NodeId node) { return gone.contains(node); });
        std::string cut;
        const auto can_lead = [&](NodeId one) {
            return std::cmp_greater_equal(
                std::ranges::count_if(need.nodes,
                                      [&](NodeId other) {
                                          if (!picture.cuts.contains(std::minmax(one, other)))
                                              return true;
                                          cut = "nodes " + to_string(other) + " and " +
                                                to_string(one) + " are not connected";
                                          return false;
                                      }),
                need.count);
        };
        if (std::ranges::none_of(need.nodes, can_lead) && !cut.empty()) return cut;
    }
    return {};
}

// Counts the failures of one kind.
class Counter {
public:
    Counter(const Picture& picture, Domain domain) {
        std::map<Place, size_t> numbers;
        for (auto [node, place] : picture.nodes) {
            if (domain == Domain::Node) place = {.zone = to_string(node)};
            if (domain == Domain::Region) place.zone.clear();
            is_named_ |= !(domain == Domain::Region ? place.region : place.zone).empty();
            places_[node] = numbers.try_emplace(place, numbers.size()).first->second;
        }
    }

    bool is_named() const { return is_named_; }
    int64_t margin(const Spread& spread, Harm harm) const {
        return lowest(spread, harm, std::bind_front(&Counter::margin_of, this));
    }

private:
    // The places that have the most of these nodes fail first.
    int64_t margin_of(const std::vector<NodeId>& nodes, int64_t count) const {
        std::map<size_t, int64_t> by_place;
        int64_t left = 0;
        for (const NodeId node : nodes)
            if (const auto place = places_.find(node); place != places_.end()) {
                ++by_place[place->second];
                ++left;
            }
        std::multiset<int64_t, std::greater<>> sizes;
        for (const auto& [place, size] : by_place)
            sizes.insert(size);
        int64_t failures = -1;
        for (auto size = sizes.begin(); size != sizes.end() && left >= count; left -= *size++)
            ++failures;
        return failures;
    }

    std::map<NodeId, size_t> places_;
    bool is_named_ = false;
};

std::optional<Margin> lowest_margin(const Picture& picture, Domain domain, Harm harm) {
    const Counter counter(picture, domain);
    std::optional<Margin> least;
    if (!counter.is_named()) return least;
    for (const Spread& spread : picture.spreads)
        if (const int64_t failures = counter.margin(spread, harm);
            !least || failures < least->failures)
            least = {failures, spread.what};
    return least;
}

Margins margins_of(const Picture& picture, Harm harm) {
    const auto nodes = lowest_margin(picture, Domain::Node, harm);
    return {nodes, nodes, lowest_margin(picture, Domain::Zone, harm),
            lowest_margin(picture, Domain::Region, harm)};
}

std::string count_of(int64_t count, const char* one, const char* many) {
    return std::to_string(count) + " " + (count == 1 ? one : many);
}

// Returns a text such as "1 disk or node, 0 zones (limited by keyspace orders)".
std::string margins_text(const Margins& margins, const char* harm_done) {
    if (margins.nodes->failures < 0) return "none (" + margins.nodes->limited_by + harm_done + ")";
    std::string text = count_of(margins.nodes->failures, "disk or node", "disks or nodes");
    std::vector<std::string> limits{margins.nodes->limited_by};
    const auto add = [&](const std::optional<Margin>& margin, const char* one, const char* many) {
        if (!margin) return;
        text += ", " + count_of(margin->failures, one, many);
        add_once(limits, margin->limited_by);
    };
    add(margins.zones, "zone", "zones");
    add(margins.regions, "region", "regions");
    return text + " (limited by " + join_text(limits, " and ") + ")";
}

std::string summary_of(const admin::Survival& survival) {
    if (!survival.known)
        return "It is not known yet how many more failures the data survives: " +
               join_first(survival.unknown, kReasonsNamed) + ".";
    if (!survival.without_loss.nodes) return "There is no data yet.";
    const std::string loss = margins_text(survival.without_loss, ": too few sound copies answer");
    const std::string outage = margins_text(survival.without_outage, ": not served now");
    std::string text = loss == outage ? "Further failures without loss or outage: " + loss + "."
                                      : "Further failures without loss: " + loss +
                                            ". Without an outage: " + outage + ".";
    if (!survival.may_lose_latest.empty())
        text += " Any failure may cost the latest writes of " +
                join_first(survival.may_lose_latest, kReasonsNamed) + ".";
    return text;
}

std::string shortfall_text(const Spread& spread, Harm harm, int64_t margin, int64_t promised) {
    const std::string harm_text = harm == Harm::Loss ? "a loss" : "an outage";
    if (margin < 0)
        return with_lack(
            "too few nodes have a sound share of " + spread.what + " to prevent " + harm_text,
            spread);
    return with_lack(count_of(margin + 1, "more failure", "more failures") +
                         " of a disk or node can cause " + harm_text + " of " + spread.what +
                         ", which should survive " + std::to_string(promised),
                     spread);
}

// Adds the data that one zone or region would take with it, although it should not.
void add_crowded(const Picture& picture, Domain domain, std::vector<Shortfall>& found) {
    const Counter counter(picture, domain);
    const bool groups_survive = std::ranges::all_of(picture.spreads, [&](const Spread& spread) {
        return !spread.is_raft_group || spread.promised == 0 ||
               counter.margin(spread, Harm::Loss) > 0;
    });
    for (const Spread& spread : picture.spreads) {
        const bool is_expected = counter.is_named() && groups_survive && spread.promised > 0 &&
                                 !(domain == Domain::Region && spread.is_regional);
        const bool is_demanded = spread.goal == domain;
        const auto is_same = [&](const Shortfall& one) { return one.spread->what == spread.what; };
        if (!(is_expected || is_demanded) || counter.margin(spread, Harm::Loss) > 0 ||
            std::ranges::any_of(found, is_same))
            continue;
        found.push_back({&spread, domain,
                         std::string("the failure of one ") +
                             (domain == Domain::Zone ? "zone" : "region") +
                             " can cause a loss of " + spread.what +
                             (is_demanded ? ", whose goal is to survive that"
                                          : ", although the keyspaces survive it")});
    }
}

}  // namespace

void Picture::add(Spreads more) {
    if (!more.unknown.empty()) add_once(unknown, std::move(more.unknown));
    for (Spread& spread : more.all) {
        const auto drop_silent = [&](std::vector<NodeId>& listed) {
            std::erase_if(listed, [&](NodeId node) {
                if (answering.contains(node)) return false;
                if (spread.lack.empty())
                    spread.lack = "node " + to_string(node) + " does not answer";
                return true;
            });
        };
        drop_silent(spread.holders);
        for (auto* needs : {&spread.to_keep, &spread.to_serve})
            for (Need& need : *needs)
                drop_silent(need.nodes);
        spreads.push_back(std::move(spread));
    }
}

void follow_goal(Spread& spread, const placement::Goal& goal) {
    if (goal.survives == placement::Survival::Zone) spread.goal = Domain::Zone;
    if (goal.survives == placement::Survival::Region) spread.goal = Domain::Region;
    spread.is_regional = spread.goal != Domain::Region && (!goal.home.empty() || goal.confines());
}

std::vector<Shortfall> shortfalls(const Picture& picture) {
    const Counter nodes(picture, Domain::Node);
    std::vector<Shortfall> found;
    std::map<std::string_view, std::pair<size_t, int64_t>> worst;  // its index and its margin
    for (const Spread& spread : picture.spreads) {
        const Harm harm =
            nodes.margin(spread, Harm::Loss) < spread.promised ? Harm::Loss : Harm::Outage;
        const int64_t margin = nodes.margin(spread, harm);
        const int64_t promised = harm == Harm::Loss ? spread.promised : promised_serving(spread);
        if (margin >= promised) {
            for (const NodeId node : spread.holders)
                if (const std::string cut = cut_without(picture, spread, {node});
                    !cut.empty() && promised_serving(spread) > 0 && found.empty())
                    found.push_back({&spread, Domain::Node,
                                     "the failure of node " + to_string(node) +
                                         " would cause an outage of " + spread.what + ", because " +
                                         cut});
            continue;
        }
        const auto [entry, is_new] = worst.try_emplace(spread.what, found.size(), margin);
        if (!is_new && entry->second.second <= margin) continue;
        if (is_new) found.emplace_back();
        entry->second.second = margin;
        found[entry->second.first] = {&spread, Domain::Node,
                                      shortfall_text(spread, harm, margin, promised)};
    }
    add_crowded(picture, Domain::Zone, found);
    add_crowded(picture, Domain::Region, found);
    return found;
}

std::vector<std::string> out_of_reach(const Picture& picture) {
    std::vector<std::string> names;
    for (const Spread& spread : picture.spreads)
        if (spread.holders.size() < spread.needed) add_once(names, spread.what);
    return names;
}

std::string doubt_about(const Picture& picture) {
    if (const auto names = out_of_reach(picture); !names.empty())
        return "too few sound copies of " + join_first(names, kReasonsNamed) + " answer";
    return join_first(picture.unknown, kReasonsNamed);
}

admin::Survival judge(const Picture& picture) {
    admin::Survival out{.known = picture.unknown.empty(), .unknown = picture.unknown};
    for (Shortfall& shortfall : shortfalls(picture))
        out.reduced.push_back(std::move(shortfall.text));
    for (const Spread& spread : picture.spreads)
        if (spread.may_lose_latest) add_once(out.may_lose_latest, spread.what);
    if (out.known) {
        out.as_promised = out.reduced.empty();
        out.without_loss = margins_of(picture, Harm::Loss);
        out.without_outage = margins_of(picture, Harm::Outage);
        for (const Spread& spread : picture.spreads)
            for (const NodeId node : spread.holders)
                if (!cut_without(picture, spread, {node}).empty())
                    for (auto* margin : {&out.without_outage.disks, &out.without_outage.nodes,
                                         &out.without_outage.zones, &out.without_outage.regions})
                        if (*margin && (*margin)->failures > 0) *margin = Margin{0, spread.what};
    }
    out.summary = summary_of(out);
    return out;
}

admin::StopVerdict may_stop(const Picture& picture, const Stop& stop) {
    admin::StopVerdict verdict;
    for (const NodeId node : stop.nodes)
        verdict.nodes.push_back(node.value);
    for (const std::string& reason : picture.unknown)
        verdict.obstacles.push_back("the answer is not known yet: " + reason);
    const Counter nodes(picture, Domain::Node);
    std::set<std::string_view> named;
    for (const Spread& spread : picture.spreads) {
        if (stop.is_further_disk && !spread.uses_further_disks) continue;
        for (const NodeId node : spread.unheard)
            if (stop.nodes.contains(node) && !stop.allows_outage)
                add_once(verdict.obstacles, "node " + to_string(node) +
                                                " does not answer, and may have the only copy of "
                                                "the latest writes of " +
                                                spread.what);
        if (holds_without(spread, Harm::Outage, stop.nodes)) {
            if (const std::string cut = cut_without(picture, spread, stop.nodes); !cut.empty())
                add_once(verdict.obstacles, "no leader could be elected, because " + cut);
            continue;
        }
        const bool is_served = holds_without(spread, Harm::Outage, {});
        const bool is_unavoidable = is_served && promised_serving(spread) == 0 &&
                                    nodes.margin(spread, Harm::Loss) >= spread.promised;
        if (is_unavoidable && stop.allows_outage) {
            add_once(verdict.outages, spread.what);
            continue;
        }
        verdict.waiting_helps &= !is_unavoidable;
        if (!named.insert(spread.what).second) continue;
        verdict.obstacles.push_back(
            is_unavoidable ? spread.what + " cannot be served without each of its nodes"
            : is_served    ? with_lack(spread.what + " would not be served", spread)
                           : with_lack(spread.what + " cannot be served even now", spread));
    }
    verdict.may_stop = verdict.obstacles.empty();
    return verdict;
}

std::string lack_on(const Picture& picture, NodeId node) {
    std::set<NodeId> complete = picture.answering;
    std::vector<std::string> lacking;
    for (const Spread& spread : picture.spreads)
        for (const NodeId behind : spread.behind) {
            complete.erase(behind);
            if (behind == node) add_once(lacking, spread.what);
        }
    if (lacking.empty() || 2 * complete.size() <= picture.nodes.size()) return {};
    return "this node does not have its share of " + join_first(lacking, kReasonsNamed) + " yet";
}

}  // namespace asterias::survival
