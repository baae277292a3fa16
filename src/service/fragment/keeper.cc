#include "service/fragment/keeper.h"

#include "base/mutant.h"
#include "service/node/shard/node_shard.h"
#include "service/node/shard/shard_stream.h"

namespace asterias::fragment {
namespace {

constexpr Duration kSweepPause = milliseconds(500), kSweepRetry = seconds(2);
constexpr Duration kOfferTime = seconds(30);  // longer than any change of a stripe should take
constexpr size_t kBlobsOfSweep = 64, kMissingKept = 256;

std::vector<GroupId> chunk_groups_of(const catalogue::Catalogue& known) {
    std::vector<GroupId> groups;
    for (const catalogue::Keyspace& keyspace : known.keyspaces)
        if (kv::is_chunks(keyspace.facet())) groups.push_back(keyspace.group());
    return groups;
}

}  // namespace

void Keeper::start() {
    access_.scope().spawn("fragment.sweeps", run_sweeps());
    access_.scope().spawn("fragment.drains", run_drains());
    access_.scope().spawn("fragment.scrubs", run_scrubs());
}

// --- freeing -------------------------------------------------------------------------------------

void Keeper::note_garbage(const Blobs& blobs) {
    if (!access_.catalogue()->of(blobs.group)) return;
    for (const uint64_t blob : blobs.all)
        schedule(Folder::of(blobs.group, blob), {access_.now(), {blob}});
}

void Keeper::schedule(Folder folder, Due due) {
    Due& known = due_.try_emplace(folder, due).first->second;
    known.at = std::min(known.at, due.at);
    if (known.blobs.empty() || due.blobs.empty() || known.blobs.size() > kBlobsOfSweep)
        known.blobs.clear();
    else
        known.blobs.merge(due.blobs);
}

// Hints can be lost, so all folders are swept now and then. So they are after a restore or a drop,
// and when a disk has come back.
port::Task<> Keeper::run_sweeps() {
    std::tuple<size_t, uint64_t, std::vector<GroupId>> swept_at;
    const Duration interval = access_.options().sweep_interval;
    for (Instant next; !access_.closing();
         co_await access_.pause(std::min(kSweepPause, interval))) {
        const std::vector<DiskPtr> disks = disks_.working();
        const std::tuple state(disks.size(), era_of(*access_.catalogue()),
                               chunk_groups_of(*access_.catalogue()));
        if (std::exchange(swept_at, state) != state || access_.now() >= next) {
            next = access_.now() + interval;
            for (const DiskPtr& disk : disks)
                if (const auto folders = co_await disks_.folders_on(disk))
                    for (const Folder& folder : *folders)
                        schedule(folder, {access_.now()});
        }
        std::set<GroupId> failing;
        for (auto& [folder, due] : std::exchange(due_, {})) {
            if (due.at <= access_.now() && !access_.closing()) {
                if (!failing.contains(folder.group) && co_await sweep(folder, due.blobs)) continue;
                failing.insert(folder.group);
                due.at = access_.now() + kSweepRetry;
            }
            schedule(folder, std::move(due));
        }
        co_await free_released();
    }
}

port::Task<Result<>> Keeper::sweep(Folder folder, std::set<uint64_t> blobs) {
    for (const DiskPtr& disk : disks_.working()) {
        auto names = CO_TRY(co_await disks_.names_in(disk, folder));
        std::erase_if(names, [&](const Name& name) {
            return (!blobs.empty() && !blobs.contains(name.place.blob)) ||
                   is_condemned_.contains({disk->path, name.fragment.nonce});
        });
        for (std::span rest(names); !rest.empty();) {
            const auto page = rest.first(std::min(rest.size(), chunk::kRowsOfPage));
            rest = rest.subspan(page.size());
            CO_TRY(co_await judge(disk, std::vector(page.begin(), page.end())));
        }
    }
    co_await free_released();
    co_return Result<>();
}

port::Task<Result<>> Keeper::judge(DiskPtr disk, std::vector<Name> names) {
    Condemned dead{
        names.front().group, LogIndex(UINT64_MAX), era_of(*access_.catalogue()), disk, {}};
    if (access_.catalogue()->has_removed(dead.group)) {
        dead.names = std::move(names);
    } else {
        chunk::Judge question;
        for (const Name& name : names)
            question.fragments.push_back({name.place, name.fragment});
        const auto judged = CO_TRY(
            co_await ask_group(access_, dead.group, chunk_call(chunk::Call::Judge, question)));
        const auto verdicts = CO_TRY(message_in<chunk::Judge::Answer>(judged.reply.text)).items;
        if (verdicts.size() != names.size())
            co_return fail(Errc::Unavailable, "verdicts are missing");
        for (size_t i = 0; i < names.size(); ++i) {
            if (verdicts[i] == chunk::Verdict::Dead ||
                (MUTANT(fragment_freed_early) && verdicts[i] != chunk::Verdict::Named))
                dead.names.push_back(names[i]);
            if (verdicts[i] == chunk::Verdict::Offered)
                co_await withdraw_offer(names[i]);
            else
                offered_since_.erase(names[i].fragment.nonce);
        }
        if (dead.names.empty()) co_return Result<>();
        kv::Command count{.op = kv::Op::Backup};
        count.number = std::to_underlying(kv::NodeStep::CountViews);
        count.values.emplace_back();
        const auto views = CO_TRY(co_await ask_group(access_, dead.group, std::move(count)));
        if (views.reply.integer > 0 && disks_.has_room())
            co_return fail(Errc::Unavailable, "a backup is being read");
        dead.index = std::max(judged.evidence.index, views.evidence.index);
    }
    for (const Name& name : dead.names) {
        is_condemned_.emplace(disk->path, name.fragment.nonce);
        condemned_bytes_ += name.bytes;
    }
    condemned_.push_back(std::move(dead));
    co_return Result<>();
}

// The change that was to name the fragment has probably failed. A new generation settles that.
port::Task<> Keeper::withdraw_offer(Name name) {
    schedule(name.folder(), {access_.now() + kOfferTime, {name.place.blob}});
    const Instant since =
        offered_since_.try_emplace(name.fragment.nonce, access_.now()).first->second;
    if (access_.now() < since + kOfferTime) co_return;
    const chunk::Change raise{name.place, name.fragment.generation, era_of(*access_.catalogue())};
    std::ignore = co_await ask_group(access_, name.group, chunk_call(chunk::Call::Restripe, raise));
}

port::Task<> Keeper::free_released() {
    for (Condemned& dead : std::exchange(condemned_, {})) {
        if (access_.closing()) co_return;
        if (access_.first().stream().released(dead.group) < dead.index && disks_.has_room() &&
            condemned_bytes_ <= access_.options().stream_retained_bytes_max) {
            condemned_.push_back(std::move(dead));
            continue;
        }
        for (const Name& name : dead.names) {
            is_condemned_.erase({dead.disk->path, name.fragment.nonce});
            condemned_bytes_ -= name.bytes;
        }
        // A recovery may have taken the group back to a stripe that names them.
        if (dead.era == era_of(*access_.catalogue()))
            std::ignore = co_await disks_.remove(dead.disk, std::move(dead.names));
        else
            schedule(dead.names.front().folder(), {access_.now()});
    }
}

// --- draining ------------------------------------------------------------------------------------

port::Task<> Keeper::run_drains() {
    for (; !access_.closing(); co_await access_.pause(seconds(1)))
        for (const DiskPtr& disk : disks_.to_drain()) {
            if (disk->writes > 0) continue;
            const bool has_failed = !disk->works();
            const auto found = co_await drain(disk, has_failed);
            if (found && has_failed) {
                disk->is_copied = true;
                disks_.note_loss();
            } else if (found == size_t{0} && disk->writes == 0) {
                disks_.forget(disk);
            }
        }
}

// Returns the number of fragments that the disk had. A disk that has failed keeps its files.
port::Task<Result<size_t>> Keeper::drain(DiskPtr disk, bool has_failed) {
    size_t found = 0;
    const auto folders = CO_TRY(co_await disks_.folders_on(disk));
    for (const Folder& folder : folders) {
        const auto names = CO_TRY(co_await disks_.names_in(disk, folder));
        found += names.size();
        Bytes is_elsewhere;
        if (has_failed) is_elsewhere = CO_TRY(co_await disks_.find(names));
        for (size_t i = 0; i < names.size(); ++i) {
            if (disk->works() == has_failed || (disk->is_listed && !has_failed) ||
                access_.closing())
                co_return fail(Errc::Cancelled, "the disk has changed");
            if (has_failed && is_elsewhere[i] == 1) continue;
            const auto content = co_await disks_.load_from(disk, names[i]);
            if (!content && content.error().code == Errc::NotFound) {
                note_missing(names[i]);
                continue;
            }
            const ToStore copy{names[i], CO_TRY(content)};
            CO_TRY(co_await disks_.store(copy, disk));
            if (!has_failed) CO_TRY(co_await disks_.remove(disk, std::vector(1, names[i])));
        }
        if (!names.empty()) schedule(folder, {access_.now()});
    }
    co_return found;
}

// --- damage --------------------------------------------------------------------------------------

// The first scrub begins early and anywhere, so that a node that often restarts reads all in time.
port::Task<> Keeper::run_scrubs() {
    int divisor = 24;
    for (Instant last = access_.now(); !access_.closing(); co_await access_.pause(seconds(1))) {
        if (options_.scrub_interval == Duration() ||
            access_.now() < last + options_.scrub_interval / divisor)
            continue;
        std::vector<port::Task<Result<>>> scrubs;
        for (const DiskPtr& disk : disks_.working())
            scrubs.push_back(scrub(disk));
        co_await access_.run_all(std::move(scrubs));
        last = access_.now();
        divisor = 1;
    }
}

port::Task<Result<>> Keeper::scrub(DiskPtr disk) {
    const auto folders = CO_TRY(co_await disks_.folders_on(disk));
    const size_t first = access_.shard().entropy().next() >> 1;
    for (size_t i = 0; i < folders.size() && !access_.closing(); ++i) {
        const auto names =
            CO_TRY(co_await disks_.names_in(disk, folders[(first + i) % folders.size()]));
        for (const Name& name : names) {
            if (access_.closing() || !disk->works() || options_.scrub_interval == Duration())
                co_return Result<>();
            if (!co_await disks_.load_from(disk, name)) note_missing(name);
            if (const uint64_t rate = options_.scrub_rate)
                co_await access_.pause(microseconds(name.bytes * 1'000'000 / rate));
        }
    }
    co_return Result<>();
}

void Keeper::note_missing(const Name& name) {
    if (missing_.size() >= kMissingKept || !options_.repairs()) return disks_.note_loss();
    if (missing_.emplace(name.fragment.nonce, name).second && missing_.size() == 1 &&
        !access_.closing())
        access_.scope().spawn("fragment.rebuild", rebuild_missing());
}

// What this node cannot rebuild now is left to the mender, which then looks at all stripes.
port::Task<> Keeper::rebuild_missing() {
    while (!missing_.empty() && !access_.closing()) {
        const Name name = missing_.begin()->second;
        if (!co_await rebuild(name)) {
            disks_.note_loss();
            // Otherwise two nodes that lack fragments of one chunk would keep each other busy.
            co_await access_.pause(kSweepRetry);
            missing_.clear();
        }
        missing_.erase(name.fragment.nonce);
    }
}

port::Task<Result<>> Keeper::rebuild(Name name) {
    const chunk::ListRows one{name.place, true, 1};
    const auto rows = CO_TRY(co_await list_rows(access_, name.group, one)).items;
    if (rows.empty() || verdict_on(name.fragment, rows[0], false) != chunk::Verdict::Named)
        co_return Result<>();
    const chunk::Stripe& stripe = rows[0].stripe.value();
    Plan plan{Plan::Step::Rebuild};
    for (const chunk::Fragment& fragment : stripe.fragments)
        plan.targets.push_back(fragment == name.fragment ? fragment.node : NodeId());
    co_return co_await stripes_.carry_out(name.group, rows[0], std::move(plan), stripe.wanted);
}

}  // namespace asterias::fragment
