#include "sim/world/files/file_trial.h"

#include <algorithm>

#include "core/catalogue/units.h"
#include "edge/file/download.h"
#include "edge/file/upload.h"
#include "facet/chunk/calls.h"
#include "facet/file/codes.h"
#include "facet/file/lifecycle/rules.h"
#include "facet/queue/groups/places.h"
#include "sim/world/stream/restored.h"
#include "wire/json/json.h"

namespace asterias::sim {
namespace {

constexpr const char* kVersionedBucket = "versions";
constexpr uint64_t kVersionedKeys = 24;
constexpr uint32_t kLifetimeDays = 8;
constexpr Duration kShortDay = seconds(1);
// Clocks count as right within kClockSlack. The store may record a time one more second early.
constexpr Duration kClockSlack = milliseconds(1200), kTimeSlack = seconds(3);

bool is_explained(const FileLedger& ledger, const FileLedger::Read& read) {
    // The last beginning of a write that the read has to see.
    std::optional<Duration> newest;
    for (const FileLedger::Write& write : ledger.writes)
        if (write.key == read.key && write.acknowledged && *write.acknowledged < read.began)
            newest = std::max(newest.value_or(write.began), write.began);
    if (!newest && read.etag.empty()) return true;
    return std::ranges::any_of(ledger.writes, [&](const FileLedger::Write& write) {
        return write.key == read.key && write.etag == read.etag && !write.is_refused &&
               write.began <= read.ended && (!write.acknowledged || write.acknowledged >= newest);
    });
}

using file::Refusal;

const std::string kSimBucket = "bucket", kArrivalQueue = "arrivals";
constexpr uint64_t kFileKeys = 32;

void add_etags(const kv::Reply& reply, std::vector<std::string>& etags) {
    if (reply.text.view().starts_with("{\"bucket\""))
        etags.push_back(json::parse_or_null(reply.text.view()).string("etag"));
    for (const kv::Reply& item : reply.items)
        add_etags(item, etags);
}

// Ends before the first chunk that is missing or damaged.
std::string content_at(const Restored& moment, const file::Object& object) {
    std::string content = object.manifest.content.str();
    for (const file::Extent& extent : object.manifest.extents)
        for (uint64_t index = 0; index < chunk::chunks_in(extent.bytes); ++index) {
            const chunk::ChunkAddress place{extent.blob, index,
                                            object.striping.groups_of(extent.blob)};
            const auto piece = chunk::unseal(place, moment.read(chunk::get(place)).text);
            if (!piece) return content;
            content += piece->view();
        }
    return content;
}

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
    edge::Upload upload(files, edge::DataKey(), 0, {kVersionedBucket});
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

std::optional<std::string> FileLedger::judge(const std::vector<std::string>& arrivals) const {
    for (const Read& read : reads)
        if (!is_explained(*this, read))
            return "a read of " + read.key + " at " + std::to_string(read.began / milliseconds(1)) +
                   " ms has found " + (read.etag.empty() ? "no object" : read.etag) +
                   ", which is stale or was refused";
    for (const Write& write : writes) {
        const auto count = std::ranges::count(arrivals, write.etag);
        if (!write.etag.empty() &&
            (count > (write.is_refused ? 0 : 1) || (write.acknowledged && count == 0)))
            return "the upload " + write.etag + " has " + std::to_string(count) + " arrivals";
    }
    return std::nullopt;
}

FileTrial::FileTrial(Cluster& cluster, const WorldSpec& world)
    : Trial(cluster, world, milliseconds(60)),
      versions_(cluster, {.breach = [this](std::string text) { breach(std::move(text)); },
                          .failure = [this](const file::Failure& failure) { note(failure); },
                          .site = [this](const char* name) { count(name); }}) {}

void FileTrial::launch(Work work) {
    const uint32_t machine = any_running();
    uint64_t* busy = &busy_[{machine, cluster_.machines()[machine]->boots}];
    ++*busy;
    cluster_.process(machine)->use_files(
        [this, work, busy](edge::Files& files) { return counted(work, files, busy); });
}

port::Task<> FileTrial::counted(Work work, edge::Files& files, uint64_t* busy) {
    co_await (this->*work)(files);
    --*busy;
}

bool FileTrial::is_idle() const {
    return std::ranges::all_of(running(), [this](uint32_t machine) {
        const auto busy = busy_.find({machine, cluster_.machines()[machine]->boots});
        return busy == busy_.end() || busy->second == 0;
    });
}

bool FileTrial::succeeds(Work work) {
    has_succeeded_ = false;
    const auto missing = [&] {
        if (!has_succeeded_ && is_idle() && !running().empty()) launch(work);
        return has_succeeded_ ? "" : "success";
    };
    return within(world_.liveness, missing).empty();
}

bool FileTrial::is_founded() { return has_succeeded_ || succeeds(&FileTrial::found); }

// Creates no chunk groups, so that the uploads create them while faults are injected.
port::Task<> FileTrial::found(edge::Files& files) {
    const auto made = co_await files.ask(file::MakeBucket{kSimBucket});
    if (!made) note(made.error());
    const auto set = co_await files.ask(file::SetArrivals{kSimBucket, {"in/", kArrivalQueue}});
    const file::SetCode coded{kSimBucket, {2, 1}};
    if (has_fragments() && !co_await files.ask(coded)) co_return;
    if (set) has_succeeded_ = co_await versions_.make_bucket(files);
}

void FileTrial::step() {
    static constexpr Work kMenu[] = {
        &FileTrial::put,  &FileTrial::put,       &FileTrial::put,     &FileTrial::put_in_parts,
        &FileTrial::copy, &FileTrial::take_away, &FileTrial::abandon, &FileTrial::get,
        &FileTrial::get,  &FileTrial::get};
    launch(kMenu[prng_.below(std::size(kMenu))]);
    launch(&FileTrial::use_versions);
    if (has_fragments()) disturb_fragments();
}

void FileTrial::disturb_fragments() {
    static constexpr const char* kSettings[] = {kSimDisks, "disk-a", "disk-b"};
    const auto& process = cluster_.process(any_running());
    process->use_node([this, number = prng_.below(kv::kBulkGroupsLeast)](node::Node& node) {
        return audit_.check(node, number);
    });
    const uint64_t kind = prng_.below(100);
    if (kind < std::size(kSettings))
        process->use_node(
            [kind](node::Node& node) { return FragmentAudit::set_disks(node, kSettings[kind]); });
    else if (kind < 6)
        launch(&FileTrial::change_code);
    else if (kind == 6 && world_.roster == "fixed")
        audit_.wipe_disk();
    else if (kind < (audit_.are_swapped() ? 11 : 8) && world_.roster == "fixed")
        audit_.swap_disks();
}

port::Task<> FileTrial::change_code(edge::Files& files) {
    static constexpr chunk::Code kCodes[] = {{}, chunk::kWholeCopies, {2, 1}, {2, 1}, {3, 2}};
    const file::SetCode call{prng_.below(2) == 0 ? kSimBucket : kVersionedBucket,
                             kCodes[prng_.below(std::size(kCodes))]};
    if (const auto set = co_await files.ask(call); !set) note(set.error());
}

void FileTrial::heal() {
    if (audit_.are_swapped()) audit_.swap_disks();
}

std::string FileTrial::await_repairs() {
    for (const uint32_t machine : running())
        cluster_.process(machine)->use_node(
            [](node::Node& node) { return FragmentAudit::set_disks(node, kSimDisks); });
    return within(world_.liveness, [this] {
        if (!running().empty())
            cluster_.process(any_running())->use_node([this](node::Node& node) {
                return FragmentAudit::await_repairs(node, is_repaired_);
            });
        return is_repaired_ ? "" : "fragments are not rebuilt or converted";
    });
}

std::string FileTrial::any_key(std::string_view folder) {
    return std::string(folder) + std::to_string(prng_.below(kFileKeys));
}

size_t FileTrial::begin_write(bool is_upload) {
    const size_t place = ledger_.writes.size();
    ledger_.writes.push_back({any_key("in/"), is_upload ? "e" + std::to_string(place) : "", now()});
    if (!is_upload) return place;
    const uint64_t kind = prng_.below(40);
    const size_t least = kind == 0 ? chunk::kChunkBytes : kind < 8 ? 0 : file::kUnchunkedBytesMax;
    std::string content(least + prng_.below(2000), static_cast<char>(place));
    for (size_t at = 0; at < content.size(); at += 61)
        content[at] = static_cast<char>(prng_.below(256));
    contents_[ledger_.writes.back().etag] = Bytes::copy(content);
    return place;
}

template <typename T>
void FileTrial::end_write(size_t place, const file::FileOutcome<T>& outcome) {
    if (outcome) ledger_.writes[place].acknowledged = now();
    ledger_.writes[place].is_refused = !outcome && outcome.error().why != Refusal::Unknown;
    outcome ? count("files.written") : note(outcome.error());
}

void FileTrial::note(const file::Failure& failure) {
    if (failure.why == Refusal::Unknown) count("files.unknown");
    if (failure.why == Refusal::Expired) count("files.expired");
    if (std::ranges::count(std::array{Refusal::Unknown, Refusal::Expired, Refusal::Unavailable,
                                      Refusal::Full, Refusal::NoObject, Refusal::BucketExists},
                           failure.why) == 0)
        breach("a request on files has failed with " + failure.text);
}

port::Task<> FileTrial::put(edge::Files& files) {
    const size_t place = begin_write(true);
    const FileLedger::Write write = ledger_.writes[place];
    edge::Upload upload(files, edge::DataKey(), 0, {kSimBucket});
    const auto written = co_await upload.write(contents_[write.etag]);
    if (!written) co_return end_write(place, written);
    end_write(place, co_await upload.finish(file::Commit{{kSimBucket, write.key}, write.etag}));
}

port::Task<> FileTrial::put_in_parts(edge::Files& files) {
    const size_t place = begin_write(true);
    const FileLedger::Write write = ledger_.writes[place];
    const Bytes content = contents_[write.etag];
    const file::Path path{kSimBucket, write.key};
    ledger_.writes[place].is_refused = true;  // until the completion is sent
    const auto begun = co_await files.ask(file::BeginMultipart{path});
    if (!begun) co_return note(begun.error());
    const size_t cut = prng_.below(content.size() + 1);
    // Part 1 is sent twice, so the second upload replaces the first.
    for (const uint32_t number : {1u, 2u, 1u}) {
        edge::Upload upload(files, edge::DataKey(), 0, {kSimBucket});
        const auto written =
            co_await upload.write(number == 1 ? content.slice(0, cut) : content.suffix(cut));
        if (!written) co_return note(written.error());
        const auto part = co_await upload.finish(file::CommitPart{path, begun->count, {number}});
        if (!part) co_return note(part.error());
    }
    ledger_.writes[place].is_refused = false;
    const file::CompleteMultipart completion{path, begun->count, {{1}, {2}}, 0, write.etag};
    end_write(place, co_await files.ask(completion));
}

// Abandons an upload while its chunk is still being sent.
port::Task<> FileTrial::abandon(edge::Files& files) {
    if (prng_.below(8) != 0) co_return;
    edge::Upload upload(files, edge::DataKey(), 0, {kSimBucket});
    if (co_await upload.write(Bytes::copy(std::string(chunk::kChunkBytes, 'a'))))
        count("files.abandoned");
}

port::Task<> FileTrial::copy(edge::Files& files) {
    const file::Copy call{{kSimBucket, any_key("in/")}, {kSimBucket, any_key("out/")}};
    const auto copied = co_await files.ask(call);
    if (!copied) note(copied.error());
}

port::Task<> FileTrial::take_away(edge::Files& files) {
    const size_t place = begin_write(false);
    const std::string key = ledger_.writes[place].key;
    const file::Rename rename{{kSimBucket, key}, {kSimBucket, any_key("out/")}, false, true};
    const file::Remove remove{kSimBucket, {key}};
    auto pending = prng_.below(2) == 0 ? files.ask(rename) : files.ask(remove);
    end_write(place, co_await std::move(pending));
}

port::Task<> FileTrial::get(edge::Files& files) {
    co_await read(files, any_key(prng_.below(3) == 0 ? "out/" : "in/"), prng_.below(2) == 0);
}

port::Task<bool> FileTrial::read(edge::Files& files, std::string key, bool is_whole) {
    const Duration began = now();
    const file::Stat stat{{kSimBucket, key}};
    const auto object = co_await files.ask(stat);
    if (!object && object.error().why != Refusal::NoObject) co_return false;
    if (key.starts_with("in/"))
        ledger_.reads.push_back({key, object ? object->entry.etag : "", began, now()});
    if (!object) co_return true;
    const Bytes wanted = contents_[object->entry.etag];
    edge::Download::Range range;
    if (!is_whole) range = {prng_.below(wanted.size() + 1), prng_.below(wanted.size() + 1)};
    edge::Download download(files, *object, range);
    std::string got;
    while (download.left() > 0) {
        const auto piece = co_await download.read();
        if (!piece && piece.error().why == Refusal::Damaged) {
            const auto still = co_await files.ask(stat);
            if (still && still->entry.version == object->entry.version)
                breach("the object " + object->entry.etag + " at " + key + " has lost a chunk");
        }
        if (!piece) co_return false;
        got += piece->view();
    }
    if (got != wanted.view().substr(range.offset, range.bytes))
        breach("the download of " + object->entry.etag + " has returned other bytes");
    count("files.read");
    co_return true;
}

void FileTrial::inspect(const Restored& moment, Duration earliest, Duration latest) {
    for (const std::string folder : {"in/", "out/"})
        for (uint64_t number = 0; number < kFileKeys; ++number) {
            const std::string key = folder + std::to_string(number);
            const auto object = file::read<file::Object>(
                moment.read(file::command_of(file::Stat{{kSimBucket, key}})));
            if (folder == "in/")
                ledger_.reads.push_back({key, object ? object->entry.etag : "", earliest, latest});
            if (!object) continue;
            count("files.restored");
            if (content_at(moment, *object) != contents_[object->entry.etag].view())
                breach("the moment after " + time_text(earliest) + " has the object " +
                       object->entry.etag + " at " + key + " without its content");
        }
}

port::Task<> FileTrial::await_expiry(edge::Files& files) {
    has_succeeded_ = co_await versions_.await_expiry(files);
}

port::Task<> FileTrial::read_everything(edge::Files& files) {
    // Waits for the garbage collector first, so that the reads notice if it deletes too much.
    const auto survey = co_await files.ask(file::Survey());
    if (!survey) co_return;
    const file::Totals& totals = survey->totals;
    if (totals.retired + totals.garbage + totals.arrivals > 0) co_return;
    for (const std::string folder : {"in/", "out/"})
        for (uint64_t number = 0; number < kFileKeys; ++number)
            if (!co_await read(files, folder + std::to_string(number), true)) co_return;
    has_succeeded_ = co_await versions_.read_all(files);
}

port::Task<> FileTrial::delete_everything(edge::Files& files) {
    if (!co_await versions_.remove_bucket(files)) co_return;
    if (co_await files.ask(file::RemovePrefix{kSimBucket, ""}))
        if (!co_await files.ask(file::RemoveBucket{kSimBucket})) co_return;
    const auto survey = co_await files.ask(file::Survey());
    has_succeeded_ = survey && survey->totals == file::Totals();
}

std::string FileTrial::judge_arrivals() {
    const auto routes = read_all({queue::command_of(
        queue::Call::Route, {queue::encode(queue::Question{Bytes::copy(kArrivalQueue)})})});
    if (!routes) return "the queue of the arrivals cannot be found";
    const auto places = kv::answer_in<queue::Route>(routes->front().items.at(0)).value().places;
    const auto peeked = read_all({queue::command_in(
        places.empty() ? queue::kOwner : places[0].group, queue::Call::Peek,
        {Bytes::copy(kArrivalQueue), Bytes::literal("COUNT"), Bytes::literal("1000")})});
    if (!peeked) return "the queue of the arrivals cannot be read";
    std::vector<std::string> etags;
    add_etags(peeked->front(), etags);
    if (auto wrong = ledger_.judge(etags)) breach(std::move(*wrong));
    return {};
}

std::string FileTrial::leftovers() {
    if (!succeeds(&FileTrial::delete_everything)) return "@files is not empty without its buckets";
    size_t groups = kv::kBulkGroupsLeast;
    for (const uint32_t machine : running())
        groups = std::max(groups, bulk_group_count(*cluster_.process(machine)->whole_catalogue(),
                                                   kv::Facet::Chunks));
    std::vector<kv::Command> reads;
    reads.reserve(groups);
    for (size_t number = 0; number < groups; ++number)
        reads.push_back(chunk::measure(number));
    const auto replies = read_all(reads);
    if (!replies) return "the groups of chunks cannot be read";
    for (const kv::Reply& reply : *replies)
        if (const uint64_t left = members::decode<chunk::Usage>(reply.text).value().chunks)
            breach("a group keeps " + std::to_string(left) + " chunks that belong to no file");
    if (!has_fragments()) return {};
    return within(world_.liveness, [this]() -> std::string {
        for (const uint32_t machine : running())
            if (const std::string left = audit_.any_fragment_on(machine); !left.empty())
                return "the fragment " + left + " is never freed";
        return {};
    });
}

std::string FileTrial::conclude() {
    const auto busy = [this] { return is_idle() ? "" : "a request on files never ends"; };
    if (std::string missing = within(world_.liveness, busy); !missing.empty()) return missing;
    if (!succeeds(&FileTrial::await_expiry)) return "lifecycle rules leave versions that are due";
    if (std::string missing = has_fragments() ? await_repairs() : ""; !missing.empty())
        return missing;
    if (!succeeds(&FileTrial::read_everything))
        return "the files cannot be read, or garbage or arrivals stay";
    const std::string missing = judge_arrivals();
    return missing.empty() ? leftovers() : missing;
}

}  // namespace asterias::sim
