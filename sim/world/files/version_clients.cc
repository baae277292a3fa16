#include "sim/world/files/version_clients.h"

#include <algorithm>

#include "edge/file/download.h"
#include "edge/file/upload.h"
#include "facet/file/lifecycle/rules.h"

namespace asterias::sim {
namespace {

constexpr const char* kVersionedBucket = "versions";
constexpr uint64_t kVersionedKeys = 24;
constexpr uint32_t kLifetimeDays = 8;
constexpr Duration kShortDay = seconds(1);
// Clocks count as right within kClockSlack. The store may record a time one more second early.
constexpr Duration kClockSlack = milliseconds(1200), kTimeSlack = seconds(3);

}  // namespace

VersionClients::VersionClients(Cluster& cluster, Reports reports)
    : cluster_(cluster), reports_(std::move(reports)), prng_(cluster.prng().split()) {
    std::vector<Duration> offsets;
    offsets.reserve(cluster.machines().size());
    for (size_t machine = 0; machine < cluster.machines().size(); ++machine)
        offsets.push_back(offset_of(machine));
    std::ranges::sort(offsets);
    true_offset_ = offsets[offsets.size() / 2];
}

Duration VersionClients::offset_of(size_t machine) const {
    const WallTime wall = cluster_.world().wall(cluster_.machines()[machine]->index);
    return Duration(microseconds(wall.micros)) - cluster_.now();
}

size_t VersionClients::wrong_clocks() {
    for (size_t machine = 0; machine < cluster_.machines().size(); ++machine)
        if (std::chrono::abs(offset_of(machine) - true_offset_) > kClockSlack)
            wrong_machines_.insert(machine);
    return wrong_machines_.size();
}

file::Path VersionClients::any_path() {
    return {kVersionedBucket, std::to_string(prng_.below(kVersionedKeys))};
}

port::Task<bool> VersionClients::make_bucket(edge::Files& files) {
    const file::MakeBucket make{kVersionedBucket, true};
    if (const auto made = co_await files.ask(make); !made) reports_.failure(made.error());
    const file::Lifecycle lifecycle{{{.days = kLifetimeDays, .noncurrent_days = kLifetimeDays}},
                                    kShortDay / milliseconds(1)};
    const file::SetDocument rules{
        kVersionedBucket, {file::Document::Kind::Lifecycle, members::encode(lifecycle).str()}};
    const auto set = co_await files.ask(rules);
    co_return set.has_value();
}

port::Task<> VersionClients::act(edge::Files& files) {
    wrong_clocks();
    const uint64_t kind = prng_.below(10);
    if (kind < 3 || stored_.empty()) co_return co_await put(files);
    if (kind == 3) co_return co_await hide(files);
    // Half of the requests are for the newest versions, which no rule may touch yet.
    const size_t among = prng_.below(2) == 0 ? stored_.size() : std::min<size_t>(stored_.size(), 8);
    const size_t place = stored_.size() - 1 - prng_.below(among);
    if (kind == 4) co_return co_await destroy(files, place);
    co_await read(files, place);
}

port::Task<> VersionClients::put(edge::Files& files) {
    std::string content = std::to_string(prng_.next());
    if (prng_.below(4) == 0) content.resize(file::kUnchunkedBytesMax + 1, '.');
    Stored stored{any_path(), file::kLatest, Bytes::copy(content), cluster_.now()};
    file::Commit commit{.path = stored.path};
    file::Lock& lock = commit.attributes.lock;
    if (const uint64_t kind = prng_.below(8); kind == 0) {
        stored.locked_until = Duration::max();
        lock.hold = file::LegalHold::On;
    } else if (kind < 3) {
        stored.locked_until = stored.began + seconds(prng_.between(4, 24));
        lock.retention = {file::RetentionMode::Governance,
                          (stored.locked_until + true_offset_) / milliseconds(1)};
    }
    edge::Upload upload(files, edge::DataKey());
    const auto sent = co_await upload.write(stored.content);
    if (!sent) co_return reports_.failure(sent.error());
    const auto written = co_await upload.finish(commit);
    if (!written) co_return reports_.failure(written.error());
    stored.id = written->version_id;
    stored_.push_back(std::move(stored));
}

port::Task<> VersionClients::hide(edge::Files& files) {
    const file::Delete call{kVersionedBucket, {{any_path().key}}};
    if (const auto done = co_await files.ask(call); !done) reports_.failure(done.error());
}

port::Task<> VersionClients::destroy(edge::Files& files, size_t place) {
    const Stored stored = stored_[place];
    stored_[place].may_be_deleted = true;
    const file::Delete call{kVersionedBucket, {{stored.path.key, stored.id}}};
    const auto done = co_await files.ask(call);
    if (!done) co_return reports_.failure(done.error());
    const file::Deleted& result = done->items.at(0);
    if (result.refusal) {
        if (stored.locked_until == Duration()) reports_.breach("an unlocked version is refused");
        co_return reports_.site("files.lock_held");
    }
    if (cluster_.now() + kTimeSlack < stored.locked_until && wrong_clocks() <= 1)
        reports_.breach("the locked version " + file::version_text(stored.id) + " was deleted");
    stored_[place].is_deleted = true;
}

void VersionClients::judge_absence(const Stored& stored) {
    const Duration now = cluster_.now();
    const Duration due = stored.began + kLifetimeDays * kShortDay;
    if (!stored.may_be_deleted) reports_.site("files.version_expired");
    const bool is_early = now + kTimeSlack < stored.locked_until ||
                          (now + kTimeSlack < due && !stored.may_be_deleted);
    if (stored.locked_until == Duration::max() || (is_early && wrong_clocks() <= 1))
        reports_.breach("the version " + file::version_text(stored.id) + " is gone after " +
                        std::to_string((now - stored.began) / milliseconds(1)) +
                        " ms, before its time or despite its lock");
}

port::Task<bool> VersionClients::read(edge::Files& files, size_t place) {
    const Stored before = stored_[place];
    const file::Stat stat{before.path, before.id};
    const auto object = co_await files.ask(stat);
    if (!object && object.error().why != file::Refusal::NoVersion) co_return false;
    if (!object) {
        judge_absence(stored_[place]);
        co_return true;
    }
    if (before.is_deleted)
        reports_.breach("the deleted version " + file::version_text(before.id) + " is back");
    co_return co_await check_content(files, before, *object);
}

port::Task<bool> VersionClients::check_content(edge::Files& files, Stored stored,
                                               file::Object object) {
    const std::string name = "the version " + file::version_text(stored.id);
    edge::Download download(files, object, {});
    const auto piece = co_await download.read();  // the content fits into one chunk
    if (piece && *piece != stored.content) reports_.breach(name + " has other bytes");
    if (!piece && piece.error().why == file::Refusal::Damaged) {
        const file::Stat stat{stored.path, stored.id};
        const auto still = co_await files.ask(stat);
        if (still) reports_.breach(name + " has lost its chunk");
    }
    co_return piece.has_value();
}

// A clock that was ahead may have given a version a time that lies an hour in the future.
port::Task<bool> VersionClients::await_expiry(edge::Files& files) {
    if (wrong_clocks() > 0) co_return true;
    const file::ListVersions call{kVersionedBucket};
    const auto page = co_await files.ask(call);
    if (!page || page->has_more) co_return false;
    const auto is_held = [&page](const std::string& key) {
        return std::ranges::any_of(page->versions, [&key](const file::Version& version) {
            return version.entry.key == key && version.lock.hold == file::LegalHold::On;
        });
    };
    co_return std::ranges::all_of(page->versions, [&is_held](const file::Version& version) {
        if (version.noncurrent_ms == 0) return version.is_marker && is_held(version.entry.key);
        return version.lock.hold == file::LegalHold::On;
    });
}

port::Task<bool> VersionClients::read_all(edge::Files& files) {
    for (size_t place = 0; place < stored_.size(); ++place)
        if (!co_await read(files, place)) co_return false;
    co_return true;
}

port::Task<bool> VersionClients::remove_bucket(edge::Files& files) {
    const file::ListVersions call{kVersionedBucket};
    const auto page = co_await files.ask(call);
    if (!page) co_return page.error().why == file::Refusal::NoBucket;
    file::Delete all{kVersionedBucket};
    for (const file::Version& version : page->versions) {
        const file::Amend release{.path = {kVersionedBucket, version.entry.key},
                                  .version_id = version.id,
                                  .hold = file::LegalHold::Off};
        if (version.lock.hold == file::LegalHold::On) std::ignore = co_await files.ask(release);
        all.deletions.push_back(
            {.key = version.entry.key, .version_id = version.id, .bypasses = true});
    }
    std::ignore = co_await files.ask(all);
    const file::RemoveBucket remove{kVersionedBucket};
    const auto removed = co_await files.ask(remove);
    co_return removed.has_value();
}

}  // namespace asterias::sim
