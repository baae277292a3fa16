#include "service/fragment/census.h"

#include "base/ascii.h"
#include "base/text.h"
#include "core/catalogue/fragments.h"
#include "facet/file/codes.h"
#include "service/cluster/services.h"
#include "service/fragment/limits.def"

namespace asterias::fragment {
namespace {

constexpr Duration kLookPause = seconds(1), kReportTime = seconds(3), kFindTime = seconds(20);
constexpr Duration kCountWait = milliseconds(500), kBriefPause = milliseconds(10);
constexpr int kRestPerCount = 19, kRestIfHurried = 3;

bool needs_lookups(const NodeReport& report) { return !report.is_whole || !report.is_counted; }

template <typename T>
T decoded(const std::string& digits) {
    return members::decode<T>(Bytes::copy(from_hex(digits).value_or(""))).value_or(T());
}

}  // namespace

std::set<NodeId> Sight::not_whole() const {
    std::set<NodeId> all;
    for (const auto& [node, report] : reports)
        if (!report.is_whole) all.insert(node);
    return all;
}

Ground Sight::ground_of(const catalogue::Catalogue& known, GroupId group) const {
    const Goal goal = goal_of_chunks(known, group);
    return {under_goal(holders, known, goal), goal};
}

CensusTaker::CensusTaker(node::ClusterServices& cluster, Stripes& stripes)
    : cluster_(cluster), access_(cluster.access()), stripes_(stripes) {}

port::Task<> CensusTaker::run() {
    while (!access_.closing()) {
        if (const node::CataloguePtr known = access_.catalogue(); !fragment_use_of(*known)) {
            co_await access_.pause(seconds(3600), known->generation);
            continue;
        }
        co_await look();
        co_await access_.pause(kLookPause);
    }
}

// --- looking at the nodes ------------------------------------------------------------------------

// Also starts the count that is due.
port::Task<> CensusTaker::look() {
    const node::CataloguePtr known = access_.catalogue();
    const bool is_used = fragment_use_of(*known).has_value();
    if (is_used && !co_await access_.leads_system()) {
        is_active_ = false;
        sight_ = {};
        count_ = {.orders = orders_};
        assessment_ = {};
        cursor = {};
        down_since_.clear();
        counted_epochs_.clear();
        co_return;
    }
    Sight sight{
        .at = access_.now(), .holders = stripes_.holders(), .generation = known->generation};
    std::vector<port::Task<Result<Bytes>>> calls;
    auto sent = std::exchange(results_, {});
    for (const Holder& holder : sight.holders) {
        ToReport news = sent[holder.node];
        news.since = heard_[holder.node].second;
        news.cursor = cursor;
        calls.push_back(call_holder(access_, holder.node, kReportCall,
                                    is_used ? members::encode(news) : Bytes(), kReportTime));
    }
    const auto answers = co_await access_.run_all(std::move(calls));
    for (size_t i = 0; i < answers.size(); ++i)
        if (const NodeId node = sight.holders[i].node; !answers[i] && sent[node].counted)
            results_.try_emplace(node, sent[node]);
    if (sight.at < sight_.at) co_return;
    const Duration patience = cluster_.balance().replace_after;
    for (size_t i = 0; i < answers.size(); ++i) {
        Holder& holder = sight.holders[i];
        const auto report = admin::from_text<NodeReport>(answers[i].value_or(Bytes()).view());
        if (answers[i]) {
            down_since_.erase(holder.node);
            sight.is_agreed &= report.generation >= sight.generation;
            sight.reports[holder.node] = report;
            take_shapes(holder.node, report);
            if (!cursor.group) cursor = decoded<Cursor>(report.cursor);
        } else {
            const Instant since = down_since_.try_emplace(holder.node, sight.at).first->second;
            const bool is_lost = patience != Duration() && sight.at > since + patience;
            holder.presence = is_lost ? Holder::Presence::Lost : Holder::Presence::Down;
        }
        holder.accepts = holder.has_reserve && report.has_room;
        holder.has_reserve &= report.has_reserve;
        sight.nodes += " " + to_string(holder.node) + "UDL"[std::to_underlying(holder.presence)] +
                       (holder.is_active ? "a" : "") + (holder.accepts ? "r" : "") +
                       (holder.has_reserve ? "s" : "");
        sight.epochs += " " + std::to_string(report.epoch) + ":" + std::to_string(report.start);
        sight.changes += report.changes;
        sight.detours += report.detours;
    }
    sight_ = std::move(sight);
    is_active_ = is_used;
    assess_again();
    if (is_active() && !is_counting_ && is_count_due()) {
        is_counting_ = true;
        access_.scope().spawn("fragment.count", count());
    }
}

// After a restart of the node, a new count finds what it has written so far.
void CensusTaker::take_shapes(NodeId node, const NodeReport& report) {
    auto& [start, changes] = heard_[node];
    if (std::exchange(start, report.start) != report.start) changes = 0;
    for (const auto& [shape, change, bytes] : decoded<WrittenShapes>(report.shapes).all) {
        if (change <= changes || !shape.is_valid() || written_.size() >= kShapesMax) continue;
        written_.try_emplace(shape, bytes, bytes / shape.data * shape.nodes.size());
        count_.shapes.insert(*written_.find(shape));
    }
    changes = std::max(changes, report.changes);
}

port::Task<> CensusTaker::refresh() {
    co_await look();
    for (const Instant end = access_.now() + kCountWait;
         is_active() && !unknown().empty() && access_.now() < end;)
        co_await access_.pause(kBriefPause);
}

void CensusTaker::hurry(bool looks_up) {
    orders_ += looks_up;
    is_hurried_ = true;
}

// --- what is known -------------------------------------------------------------------------------

std::set<NodeId> CensusTaker::uncounted() const {
    std::set<NodeId> nodes;
    for (const auto& [node, report] : sight_.reports)
        if (const auto counted = counted_epochs_.find(node);
            needs_lookups(report) &&
            (counted == counted_epochs_.end() || counted->second != report.epoch))
            nodes.insert(node);
    return nodes;
}

bool CensusTaker::expects_gaps() const {
    return std::ranges::any_of(uncounted(),
                               [this](NodeId node) { return !sight_.reports.at(node).is_whole; });
}

void CensusTaker::assess_again() {
    const node::CataloguePtr known = access_.catalogue();
    const std::set<NodeId> unsure = uncounted();
    const std::string reason = std::to_string(known->generation) + " " +
                               std::to_string(count_.shapes.size()) + sight_.nodes + " " +
                               join_text(unsure, ",", [](NodeId node) { return to_string(node); });
    if (std::exchange(assessed_, reason) == reason && assessment_.census.bytes > 0) return;
    std::map<GroupId, Ground> grounds;
    for (const auto& [shape, amount] : count_.shapes)
        if (!grounds.contains(shape.group) && !known->has_removed(shape.group))
            grounds[shape.group] = sight_.ground_of(*known, shape.group);
    assessment_ = assess(count_.shapes, grounds, unsure);
}

std::string CensusTaker::unknown() const {
    if (!is_active() || sight_.epochs != count_.sight.epochs || !uncounted().empty())
        return std::string(kBeingCounted) + (obstacle_ ? ", and that waits: " + *obstacle_ : "");
    if (count_.shapes.size() >= kShapesMax)
        return "the fragments of files lie on too many sets of nodes (fragment-shapes-max)";
    for (const auto& [node, report] : sight_.reports)
        if (report.is_mending) return "node " + to_string(node) + " rebuilds damaged fragments";
    return count_.flaw;
}

node::Spreads CensusTaker::spreads() const { return {assessment_.spreads, unknown()}; }

Status CensusTaker::status() const {
    Status status{.census = assessment_.census, .obstacle = obstacle_};
    if (!fragment_use_of(*access_.catalogue())) return status;
    // A node that has only restarted gives no reason for a warning.
    if (!expects_gaps()) status.census.uncounted_nodes.clear();
    if (!count_.flaw.empty()) status.obstacle = count_.flaw;
    status.counted = is_active() && sight_.epochs == count_.sight.epochs && uncounted().empty() &&
                     orders_ == count_.orders;
    status.current = status.counted && unknown().empty() && !has_changed(count_.sight) &&
                     sight_.changes == count_.sight.changes;
    return status;
}

// --- counting ------------------------------------------------------------------------------------

// A scrub may take long, so it waits while another count is or will soon be needed.
bool CensusTaker::is_scrub_due() const {
    const auto is_due = [](const auto& one) { return one.second.is_count_due; };
    return access_.now() >= next_scrub_ && census().bytes_left == 0 && !has_changed(count_.sight) &&
           std::ranges::any_of(sight_.reports, is_due);
}

bool CensusTaker::has_changed(const Sight& earlier) const {
    return sight_.epochs != earlier.epochs || sight_.generation != earlier.generation;
}

// Deletions and repairs end the troubles of a census, and only a count shows that.
bool CensusTaker::is_count_due() const {
    const Instant now = access_.now();
    if (sight_.epochs != count_.sight.epochs || orders_ != count_.orders) return true;
    if (is_scrub_due()) return true;
    if (now < next_count_ + kRestIfHurried * count_.took) return false;
    if (!uncounted().empty() || !is_recorded_ || has_changed(count_.sight)) return true;
    const bool has_writes = sight_.changes != count_.sight.changes;
    if (is_hurried_ && (has_writes || census().bytes_left > 0)) return true;
    if (now < next_count_ + kRestPerCount * count_.took) return false;
    return !count_.flaw.empty() ||
           (has_writes && (census().bytes_left > 0 || census().degraded_bytes > 0 ||
                           census().unreadable_bytes > 0 || !sight_.not_whole().empty()));
}

// A write may store a fragment before its disk is lost, and offer the stripe afterwards.
port::Task<> CensusTaker::await_earlier_writes() {
    const auto first = sight_.reports;
    const auto has_ended = [this](const auto& one) {
        const auto now = sight_.reports.find(one.first);
        return now == sight_.reports.end() || now->second.start != one.second.start ||
               now->second.writes_ended >= one.second.writes_begun;
    };
    for (Duration pause = kBriefPause; is_active() && !std::ranges::all_of(first, has_ended);
         pause = std::min(2 * pause, kLookPause)) {
        co_await access_.pause(pause);
        co_await look();
    }
}

port::Task<> CensusTaker::count() {
    Count next{sight_, orders_};
    const bool is_ordered = orders_ != count_.orders;
    const bool scrubs = is_scrub_due();
    for (const auto& [node, report] : sight_.reports)
        if (needs_lookups(report) || is_ordered || (scrubs && report.is_count_due) ||
            (sight_.epochs != count_.sight.epochs && to_ask_again_.contains(node)))
            next.asked.insert(node);
    is_hurried_ = false;
    written_.clear();
    if (!next.asked.empty()) co_await await_earlier_writes();
    const Instant began = access_.now();
    const std::vector<GroupId> groups = chunk_groups_of(*access_.catalogue());
    Result<> counted;
    for (size_t i = 0; counted && i < groups.size(); ++i)
        counted = co_await count_group(groups[i], next);
    if (counted && is_active()) {
        next_count_ = access_.now();
        // The rest after a scrub must not hold back the counts that look up little.
        next.took = scrubs || is_ordered ? count_.took : next_count_ - began;
        if (scrubs) next_scrub_ = next_count_ + kRestPerCount * (next_count_ - began);
        next.shapes.insert(written_.begin(), written_.end());
        counted_epochs_.clear();
        for (const NodeId node : next.asked) {
            const auto lacks = [node](const auto& one) {
                return std::ranges::count(one.first.lacking, node) > 0;
            };
            const uint64_t epoch = counted_epochs_[node] = next.sight.reports.at(node).epoch;
            if (next.sight.reports.size() == next.sight.holders.size())
                to_ask_again_.erase(node);
            else if (!next.sight.reports.at(node).is_whole)
                to_ask_again_.insert(node);
            if (next.flaw.empty())
                results_[node] = {.counted = epoch,
                                  .has_gaps = std::ranges::any_of(next.shapes, lacks)};
        }
        count_ = std::move(next);
        assessed_.clear();
        assess_again();
        is_recorded_ = (co_await record()).value_or(false);
    }
    is_counting_ = false;
    if (is_active() && (!results_.empty() || sight_.epochs != count_.sight.epochs)) co_await look();
}

// A node that took itself for whole learns of its loss at once, so that the rebuild can begin.
void CensusTaker::note_gap(NodeId node, uint64_t epoch) {
    if (const auto report = sight_.reports.find(node);
        report == sight_.reports.end() || !report->second.is_whole)
        return;
    results_[node] = {.counted = epoch, .has_gaps = true};
    counted_epochs_.erase(node);
}

// Tries each page until it succeeds. The reference outlives the task. Errors: Cancelled.
port::Task<Result<>> CensusTaker::count_group(GroupId group, Count& count) {
    for (std::optional call = chunk::ListRows(); call && access_.catalogue()->of(group);) {
        if (!is_active()) co_return fail(Errc::Cancelled, "this node no longer leads");
        // Another count is needed now, so the scrub gives way.
        if (has_changed(count.sight) && count.orders == count_.orders)
            std::erase_if(count.asked, [&count](NodeId node) {
                return !needs_lookups(count.sight.reports.at(node));
            });
        const auto page = co_await list_rows(access_, group, *call);
        Result<std::vector<Found>> found;
        if (!page) found = std::unexpected(page.error());
        if (page) found = co_await look_up(group, page->items, count.asked);
        if (!found) {
            obstacle_ = found.error().context;
            co_await access_.pause(kLookPause);
            continue;
        }
        obstacle_.reset();
        call = call_after(*page, *call);
        const GroupId first = first_of_owner(*access_.catalogue(), group);
        for (const Found& one : *found)
            for (const NodeId node : one.lacking)
                note_gap(node, count.sight.reports.at(node).epoch);
        for (auto& [row, lacking] : *found)
            if (!row.is_readable())
                count.flaw = "the leader of " + node::keyspace_name(*access_.catalogue(), group) +
                             " cannot read the record of a chunk. Run asterias verify";
            else if (row.stripe && count.shapes.size() < kShapesMax)
                count.shapes[shape_of(first, *row.stripe, std::move(lacking))].add(row);
    }
    co_return Result<>();
}

port::Task<Result<std::vector<Found>>> CensusTaker::look_up(GroupId group,
                                                            std::vector<chunk::Row> rows,
                                                            std::set<NodeId>& asked) {
    std::map<NodeId, std::pair<Names, std::vector<size_t>>> questions;
    std::vector<Found> found;
    for (chunk::Row& row : rows) {
        for (size_t i = 0; row.stripe && i < row.stripe->fragments.size(); ++i)
            if (const NodeId node = row.stripe->fragments[i].node; asked.contains(node)) {
                questions[node].first.all.push_back(
                    Chunk{group, row.place}.name_of(*row.stripe, i));
                questions[node].second.push_back(found.size());
            }
        found.push_back({std::move(row)});
    }
    std::vector<port::Task<Result<Bytes>>> calls;
    calls.reserve(questions.size());
    for (const auto& [node, question] : questions)
        calls.push_back(
            call_holder(access_, node, kFindCall, members::encode(question.first), kFindTime));
    const auto answers = co_await access_.run_all(std::move(calls));
    bool has_gaps = false;
    for (size_t at = 0; const auto& [node, question] : questions) {
        const Bytes flags = answers[at++].value_or(Bytes());
        if (flags.size() != question.second.size()) asked.erase(node);
        for (size_t i = 0; asked.contains(node) && i < flags.size(); ++i)
            if (flags[i] != 1) {
                found[question.second[i]].lacking.push_back(node);
                has_gaps = true;
            }
    }
    if (!has_gaps) co_return found;
    // The fragments of a chunk that was deleted or changed meanwhile are missing for a good reason.
    const chunk::ListRows again{found.front().row.place};
    const auto now = CO_TRY(co_await list_rows(access_, group, again));
    std::erase_if(found, [&now](const Found& one) {
        const auto key = [](const chunk::Row& row) {
            return std::pair(row.place.blob, row.place.index);
        };
        const auto next = std::ranges::lower_bound(now.items, key(one.row), {}, key);
        if (next == now.items.end()) return !now.has_more;
        return key(*next) != key(one.row) ||
               (next->is_readable() && next->stripe != one.row.stripe);
    });
    co_return found;
}

// The count proves something only if it is complete, and no catalogue has come since it began.
port::Task<Result<bool>> CensusTaker::record() {
    const Sight sight = count_.sight;
    if (!sight.is_agreed) co_return false;
    if (!count_.flaw.empty() || count_.shapes.size() >= kShapesMax) co_return true;
    catalogue::FragmentUse use;
    std::set<NodeId> named;
    for (const auto& [shape, amount] : count_.shapes) {
        named.insert(shape.nodes.begin(), shape.nodes.end());
        const auto members = std::ranges::count_if(
            shape.nodes, [this](NodeId node) { return !access_.catalogue()->has_removed(node); });
        if (members >= shape.data)
            use.survives = std::min(use.survives, static_cast<uint8_t>(members - shape.data));
    }
    const file::Codes codes = CO_TRY(co_await ask_files(access_, file::ReadCodes{true}));
    for (const file::SetCode& bucket : codes.buckets) {
        if (bucket.code.is_log()) continue;
        const chunk::Code code = possible_code(sight.holders, bucket.code);
        use.survives = std::min(use.survives, code.is_log() ? bucket.code.parity : code.parity);
    }
    for (const Holder& holder : sight.holders)
        if (!holder.is_active && !named.contains(holder.node)) use.vacated.push_back(holder.node);
    if (fragment_use_of(*access_.catalogue()) == use) co_return true;
    const node::ClusterAccess::Change change =
        [&](const catalogue::Catalogue& known) -> Result<catalogue::Catalogue> {
        if (known.generation != sight.generation) return known;
        return with_section(known, catalogue::Section::Fragments, members::encode(use));
    };
    CO_TRY(co_await access_.change_catalogue(change));
    co_return true;
}

}  // namespace asterias::fragment
