#include "service/fragment/mender.h"

#include <cmath>

#include "core/catalogue/fragments.h"
#include "core/site/phase.h"
#include "service/cluster/services.h"
#include "service/fragment/limits.def"

namespace asterias::fragment {
namespace {

constexpr Duration kLookInterval = seconds(1), kReportTime = seconds(3), kFindTime = seconds(20);
constexpr int kRestPerWork = 19;
constexpr size_t kJobsAtOnce = 8, kBlobsNamed = 100;

bool keeps_stripe(const chunk::Row& row, const Plan& plan) {
    return plan.step == Plan::Step::Rebuild &&
           std::ranges::equal(plan.targets, row.stripe.value().fragments,
                              [](NodeId target, const chunk::Fragment& old) {
                                  return !target || target == old.node;
                              });
}

}  // namespace

void Mender::Tally::add(const Job& job) {
    const chunk::Row& row = job.row;
    const Plan& plan = job.plan;
    const chunk::Stripe& stripe = row.stripe.value();
    parity = std::min(parity, stripe.code.parity);
    auto& lacking = census.lacking_nodes;
    for (size_t i = 0; i < stripe.fragments.size(); ++i) {
        const NodeId node = stripe.fragments[i].node;
        named.insert(node);
        if (!job.is_there[i] && !std::ranges::binary_search(lacking, node.value))
            lacking.insert(std::ranges::lower_bound(lacking, node.value), node.value);
    }
    census.bytes += row.bytes;
    census.stored_bytes += stripe.fragment_bytes() * stripe.code.width();
    if (plan.step != Plan::Step::None) census.bytes_left += row.bytes;
    if (plan.margin >= 0) {
        census.survives = std::min<uint64_t>(census.survives.value_or(UINT64_MAX), plan.margin);
        if (plan.is_degraded) census.degraded_bytes += row.bytes;
        return;
    }
    census.unreadable_bytes += row.bytes;
    auto& blobs = census.unreadable_blobs;
    if (blobs.size() < kBlobsNamed && std::ranges::count(blobs, row.place.blob) == 0)
        blobs.push_back(row.place.blob);
}

Mender::Mender(node::ClusterServices& cluster, Stripes& stripes)
    : cluster_(cluster), access_(cluster.access()), stripes_(stripes) {}

port::Task<> Mender::run() {
    uint64_t noticed = 0;  // the generation of the catalogue at which no bucket had a code
    while (!access_.closing()) {
        const node::CataloguePtr known = access_.catalogue();
        const bool is_used = fragment_use_of(*known).has_value();
        if (!is_used && (known->level < kv::Level::Histories || noticed == known->generation ||
                         !access_.group_of(kv::Facet::Files))) {
            co_await access_.pause(seconds(3600), known->generation);
            continue;
        }
        Result<> done;
        if (!co_await access_.leads_system()) {
            counted_ = {};
            census_ = {};
            conversion_.reset();
            down_since_.clear();
            obstacle_.reset();
        } else if (!is_used) {
            if (co_await notice_codes()) noticed = known->generation;
        } else {
            sight_ = co_await look();
            done = co_await mend();
            if (done) done = co_await convert_some();
            if (!done && done.error().code != Errc::Cancelled) obstacle_ = done.error().context;
        }
        if (!done || !conversion_) co_await access_.pause(kLookInterval);
    }
}

// A restored cluster and a promoted site have the codes of their buckets, but no fragments yet.
port::Task<Result<>> Mender::notice_codes() {
    if (!site::expect_primary(*access_.catalogue())) co_return Result<>();
    const file::Codes codes = CO_TRY(co_await ask_files(access_, file::ReadCodes{true}));
    for (const file::SetCode& bucket : codes.buckets)
        if (codes.stamp != 0 && !bucket.code.is_log())
            co_return co_await announce_use(access_, bucket.code.parity);
    co_return Result<>();
}

port::Task<Mender::Sight> Mender::look() {
    const node::CataloguePtr known = access_.catalogue();
    Sight sight{
        .at = access_.now(), .holders = stripes_.holders(), .generation = known->generation};
    sight.losses = std::to_string(sight.generation) + " " + std::to_string(orders_to_count_);
    std::vector<port::Task<Result<Bytes>>> calls;
    for (const Holder& holder : sight.holders)
        calls.push_back(call_holder(access_, holder.node, kReportCall, {}, kReportTime));
    const auto answers = co_await access_.run_all(std::move(calls));
    const Duration patience = cluster_.balance().replace_after;
    for (size_t i = 0; i < answers.size(); ++i) {
        Holder& holder = sight.holders[i];
        const auto report = admin::from_text<NodeReport>(answers[i].value_or(Bytes()).view());
        if (answers[i]) {
            down_since_.erase(holder.node);
            sight.is_agreed &= report.generation >= sight.generation;
        } else {
            const Instant since = down_since_.try_emplace(holder.node, sight.at).first->second;
            const bool is_lost = patience != Duration() && sight.at > since + patience;
            holder.presence = is_lost ? Holder::Presence::Lost : Holder::Presence::Down;
            sight.disks.push_back({holder.node.value, "", "down"});
        }
        holder.accepts &= report.has_room;
        sight.nodes += " " + to_string(holder.node) + "UDL"[std::to_underlying(holder.presence)] +
                       (holder.is_active ? "a" : "") + (holder.accepts ? "r" : "");
        sight.losses += " " + std::to_string(report.epoch);
        sight.conversions += " " + std::to_string(report.detours);
        sight.changes += report.changes;
        sight.disks.insert(sight.disks.end(), report.disks.begin(), report.disks.end());
    }
    sight.losses += sight.nodes + (sight.is_agreed ? "" : "?");
    if (const auto codes = co_await ask_files(access_, file::ReadCodes())) stamp_ = codes->stamp;
    sight.conversions +=
        sight.nodes + " " + std::to_string(stamp_) + " " + std::to_string(sight.generation);
    if (stamp_ == 0 || !site::expect_primary(*known)) sight.conversions.clear();
    co_return sight;
}

// Errors: Cancelled if the plans that were made so far no longer fit.
port::Task<Result<>> Mender::look_again() {
    if (access_.closing()) co_return fail(Errc::Cancelled, "the node is stopping");
    if (access_.now() < sight_.at + kLookInterval) co_return Result<>();
    const std::string before = sight_.nodes;
    sight_ = co_await look();
    if (sight_.nodes == before && co_await access_.leads_system()) co_return Result<>();
    co_return fail(Errc::Cancelled, "the nodes have changed");
}

port::Task<Result<>> Mender::mend() {
    const bool has_reason = sight_.changes != counted_.changes || census_.bytes_left > 0 ||
                            access_.now() > counted_.at + access_.options().sweep_interval;
    if (sight_.losses == counted_.losses && (!has_reason || access_.now() < next_count_))
        co_return Result<>();
    const Sight sight = sight_;
    const Instant began = access_.now();
    const Tally tally = CO_TRY(co_await pass(false));
    next_count_ = access_.now() + kRestPerWork * (access_.now() - began);
    census_ = tally.census;
    CO_TRY(co_await record(tally, sight));
    counted_ = sight;
    obstacle_.reset();
    if (census_.bytes_left == 0) co_return Result<>();
    if (!cluster_.repairs().options().repairs())
        co_return fail(Errc::Conflict, "the setting repair is off");
    CO_TRY(co_await pass(true));
    if (!obstacle_) next_count_ = {};
    co_return Result<>();
}

port::Task<Result<Mender::Tally>> Mender::pass(bool acts) {
    Tally tally;
    const node::CataloguePtr known = access_.catalogue();
    for (const catalogue::Keyspace& keyspace : known->keyspaces) {
        if (!kv::is_chunks(keyspace.facet())) continue;
        for (std::optional call = chunk::ListRows(); call;) {
            CO_TRY(co_await look_again());
            auto page = CO_TRY(co_await list_rows(access_, keyspace.group(), *call));
            call = call_after(page, *call);
            std::erase_if(page.items, [](const chunk::Row& row) { return !row.stripe; });
            auto jobs =
                CO_TRY(co_await plan(keyspace.group(), std::move(page.items), std::nullopt));
            for (const Job& job : jobs)
                tally.add(job);
            if (acts) std::ignore = co_await act(keyspace.group(), std::move(jobs));
        }
    }
    co_return tally;
}

// Without `wanted`, each stripe keeps the code that it was meant to have.
port::Task<Result<std::vector<Mender::Job>>> Mender::plan(GroupId group,
                                                          std::vector<chunk::Row> rows,
                                                          std::optional<chunk::Code> wanted) {
    std::map<NodeId, Names> asked;
    for (const chunk::Row& row : rows)
        for (size_t i = 0; row.stripe && i < row.stripe->fragments.size(); ++i)
            asked[row.stripe->fragments[i].node].all.push_back(
                Chunk{group, row.place}.name_of(*row.stripe, i));
    std::erase_if(asked, [this](const auto& one) {
        const auto holder = std::ranges::find(sight_.holders, one.first, &Holder::node);
        return holder == sight_.holders.end() || holder->presence != Holder::Presence::Up;
    });
    std::vector<port::Task<Result<Bytes>>> calls;
    calls.reserve(asked.size());
    for (const auto& [node, names] : asked)
        calls.push_back(call_holder(access_, node, kFindCall, members::encode(names), kFindTime));
    const auto answers = co_await access_.run_all(std::move(calls));
    std::set<uint64_t> found;
    for (size_t at = 0; const auto& [node, names] : asked) {
        const Bytes flags = CO_TRY(answers[at++]);
        for (size_t i = 0; i < std::min(flags.size(), names.all.size()); ++i)
            if (flags[i] == 1) found.insert(names.all[i].fragment.nonce);
    }
    const Goal goal = goal_of_chunks(*access_.catalogue(), group);
    const Holders holders = under_goal(sight_.holders, *access_.catalogue(), goal);
    std::vector<Job> jobs;
    for (const chunk::Row& row : rows) {
        const chunk::Stripe stripe = row.stripe.value_or(chunk::Stripe());
        std::vector<bool> is_there(stripe.fragments.size());
        for (size_t i = 0; i < is_there.size(); ++i)
            is_there[i] = found.contains(stripe.fragments[i].nonce);
        const chunk::Code code = wanted.value_or(stripe.wanted);
        jobs.push_back({row, plan_for(row, is_there, code, holders, goal), code, is_there});
    }
    if (std::ranges::none_of(jobs, [](const Job& job) { return job.plan.is_degraded; }))
        co_return jobs;
    // The fragments of a chunk that was deleted meanwhile are missing for a good reason.
    const chunk::ListRows again{rows.front().place};
    const auto now = CO_TRY(co_await list_rows(access_, group, again));
    std::erase_if(jobs, [&now](const Job& job) {
        const auto key = [](const chunk::Row& row) {
            return std::pair(row.place.blob, row.place.index);
        };
        const auto next = std::ranges::lower_bound(now.items, key(job.row), {}, key);
        return next == now.items.end() ? !now.has_more : key(*next) != key(job.row);
    });
    co_return jobs;
}

// Goes on after a failure, and returns the last one.
port::Task<Result<>> Mender::act(GroupId group, std::vector<Job> jobs) {
    Result<> result;
    std::erase_if(jobs, [](const Job& job) { return job.plan.step == Plan::Step::None; });
    if (!site::takes_writes(site::phase_of(*access_.catalogue())) &&
        std::erase_if(jobs, [](const Job& job) { return !keeps_stripe(job.row, job.plan); }) > 0)
        result = fail(Errc::Conflict,
                      "a standby site cannot move fragments to other nodes. Replace the node with "
                      "--replace, or switch the sites");
    while (!jobs.empty() && !access_.closing()) {
        const Instant began = access_.now();
        std::vector<port::Task<Result<>>> tasks;
        uint64_t bytes = 0;
        for (; !jobs.empty() && tasks.size() < kJobsAtOnce; jobs.pop_back()) {
            const Job& job = jobs.back();
            bytes += job.row.bytes;
            tasks.push_back(stripes_.carry_out(group, job.row, job.plan, job.wanted));
        }
        const auto outcomes = co_await access_.run_all(std::move(tasks));
        if (const uint64_t rate = cluster_.balance().rate.value_or(0))
            co_await access_.pause(began + microseconds(bytes * 1'000'000 / rate) - access_.now());
        for (const Result<>& outcome : outcomes)
            if (!outcome) result = outcome;
        if (!result) continue;
        census_.bytes_left -= std::min(census_.bytes_left, bytes);
        const double took = std::chrono::duration<double>(access_.now() - began).count();
        seconds_per_byte_ += (took / static_cast<double>(bytes) - seconds_per_byte_) / 8;
    }
    if (!result) obstacle_ = result.error().context;
    co_return result;
}

// The census proves something only if no catalogue has come since it began.
port::Task<Result<>> Mender::record(Tally tally, Sight sight) {
    if (!sight.is_agreed) co_return Result<>();
    catalogue::FragmentUse use{tally.parity};
    const file::Codes codes = CO_TRY(co_await ask_files(access_, file::ReadCodes{true}));
    for (const file::SetCode& bucket : codes.buckets) {
        if (bucket.code.is_log()) continue;
        const chunk::Code code = possible_code(sight.holders, bucket.code);
        use.survives = std::min(use.survives, code.is_log() ? bucket.code.parity : code.parity);
    }
    for (const Holder& holder : sight.holders)
        if (!holder.is_active && !tally.named.contains(holder.node))
            use.vacated.push_back(holder.node);
    if (fragment_use_of(*access_.catalogue()) == use) co_return Result<>();
    const node::ClusterAccess::Change change =
        [&](const catalogue::Catalogue& known) -> Result<catalogue::Catalogue> {
        if (known.generation != sight.generation) return known;
        return with_section(known, catalogue::Section::Fragments, members::encode(use));
    };
    CO_TRY(co_await access_.change_catalogue(change));
    co_return Result<>();
}

// --- converting ----------------------------------------------------------------------------------

void Mender::Conversion::take(const file::UsedBlob& blob) {
    const uint64_t id = blob.extent.blob;
    if (!blob.is_shared && shared_from == 0) blobs.push_back(blob);
    if (!blob.is_shared || id < shared_from || id >= shared_until) return;
    chunk::Code& code = shared.try_emplace(id, blob).first->second.code;
    code = safer_of(code, blob.code);
    if (shared.size() > kSharedBlobsMax)
        shared_until = shared.extract(std::prev(shared.end())).key();
}

// Uploads that were under way at a change of the code are found by the next regular walk.
port::Task<Result<>> Mender::convert_some() {
    if (sight_.conversions.empty()) conversion_.reset();
    const bool has_reason = sight_.conversions != converted_ ||
                            access_.now() > converted_at_ + access_.options().sweep_interval;
    if (!conversion_ && has_reason && !sight_.conversions.empty() &&
        access_.now() >= next_conversion_)
        conversion_ = Conversion{sight_.conversions, access_.now()};
    for (const Instant end = access_.now() + kLookInterval;
         conversion_ && access_.now() < end && !access_.closing();) {
        Conversion& walk = *conversion_;
        if (!walk.blobs.empty()) {
            const Result<> converted = co_await convert(walk.blobs.front());
            if (!converted) co_return converted;
            walk.blobs.pop_front();
        } else if (walk.next) {
            const file::ListBlobs call{
                *walk.next, access_.options().striped_bytes_min - chunk::kGrowthBytesMax};
            const file::UsedBlobs page = CO_TRY(co_await ask_files(access_, call));
            walk.next = page.next;
            for (const file::UsedBlob& blob : page.blobs)
                walk.take(blob);
        } else if (!walk.shared.empty()) {
            walk.blobs.push_back(walk.shared.extract(walk.shared.begin()).mapped());
        } else if (walk.shared_until != UINT64_MAX) {
            walk.shared_from = std::exchange(walk.shared_until, UINT64_MAX);
            walk.next.emplace();
        } else {
            converted_ = walk.has_failed ? "" : walk.reason;
            if (!walk.has_failed && census_.bytes_left == 0) obstacle_.reset();
            converted_at_ = access_.now();
            next_conversion_ = converted_at_ + kRestPerWork * (converted_at_ - walk.began);
            conversion_.reset();
        }
    }
    co_return Result<>();
}

port::Task<Result<>> Mender::convert(file::UsedBlob blob) {
    const auto is_done = [&](const chunk::Row& row) {
        if (row.stripe) return row.stripe->wanted == blob.code;
        return blob.code.is_log() || row.bytes < access_.options().striped_bytes_min;
    };
    for (uint64_t index = 0;
         index < std::min(chunk::chunks_in(blob.extent.bytes), blob.groups.count); ++index) {
        const chunk::ChunkAddress first{blob.extent.blob, index, blob.groups};
        const GroupId group = access_.group_of(chunk::group(chunk::group_number(first)));
        for (std::optional call = chunk::ListRows{first, true}; call && group;) {
            CO_TRY(co_await look_again());
            auto page = CO_TRY(co_await list_rows(access_, group, *call));
            call = call_after(page, *call);
            std::erase_if(page.items, is_done);
            if (page.items.empty()) continue;
            Conversion& walk = conversion_.value();
            const Instant began = access_.now();
            auto jobs = CO_TRY(co_await plan(group, std::move(page.items), blob.code));
            walk.has_worked = true;
            if (!co_await act(group, std::move(jobs))) walk.has_failed = true;
            walk.began += access_.now() - began;  // only the search earns a rest
        }
    }
    co_return Result<>();
}

// --- reporting -----------------------------------------------------------------------------------

Status Mender::last_status() const {
    const double seconds_left = static_cast<double>(census_.bytes_left) * seconds_per_byte_;
    return {.census = census_,
            .converting = conversion_ && conversion_->has_worked,
            .seconds_left = static_cast<uint64_t>(std::ceil(seconds_left)),
            .obstacle = obstacle_};
}

port::Task<Status> Mender::status(bool counts_anew) {
    orders_to_count_ += counts_anew;
    Sight sight = co_await look();
    Status status = last_status();
    status.disks = std::move(sight.disks);
    if (!fragment_use_of(*access_.catalogue())) co_return status;
    status.counted = sight.losses == counted_.losses;
    status.current = status.counted && sight.changes == counted_.changes;
    status.converting |= !sight.conversions.empty() && sight.conversions != converted_;
    // An operator is waiting, so the work does not rest.
    next_count_ = next_conversion_ = {};
    co_return status;
}

}  // namespace asterias::fragment
