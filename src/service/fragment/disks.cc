#include "service/fragment/disks.h"

#include <cmath>

#include "base/hash.h"
#include "base/text.h"
#include "service/fragment/limits.def"
#include "service/node/shard/context.h"
#include "service/node/shard/options.h"
#include "wire/text.h"

namespace asterias::fragment {
namespace {

constexpr const char *kListOfDisks = "disks", *kMarkFile = "/asterias-fragments";
constexpr const char *kTopPrefix = "fragments-", *kDamageFile = "/damaged", *kTrialFile = "/trial";
constexpr Duration kOpeningTime = seconds(2), kListingPause = seconds(5);
constexpr Duration kRestAfterIoError = seconds(60);
constexpr size_t kDamagedKept = 10'000, kNonceBytes = sizeof(uint64_t);

// The journal and the engine may share the disk, and need the last reserve for themselves.
bool exceeds_reserve(const port::Space& space) {
    return space.available > port::default_reserve(space.total) * 3 / 2;
}

std::set<uint64_t> nonces_in(std::string_view list) {
    std::set<uint64_t> nonces;
    for (; list.size() >= kNonceBytes; list.remove_prefix(kNonceBytes))
        nonces.insert(from_big_endian(list.substr(0, kNonceBytes)));
    nonces.erase(0);  // the padding of the file
    return nonces;
}

}  // namespace

bool Disks::Disk::has_room() const {
    return is_listed && works() && !has_refused && exceeds_reserve(space);
}

std::string Disks::top() const {
    return kTopPrefix + to_string(access_.identity().founding.cluster) + "-" +
           to_string(access_.self());
}

// The list is stored before a new disk is used.
port::Task<Result<>> Disks::follow_setting() {
    port::Disk& home = access_.shard().disk();
    const std::string& directory = access_.options().directory;
    const auto shown = [&](const std::string& path) { return path == directory ? "." : path; };
    const auto listed = wire::split_words(setting_.empty() ? "." : setting_, ",");
    std::vector<std::string> paths = listed;
    if (all_.empty()) {
        const auto stored = co_await port::read_file(home, directory + "/" + kListOfDisks);
        if (!stored && stored.error().code != Errc::NotFound)
            co_return std::unexpected(stored.error());
        recorded_ = stored.value_or(Bytes()).str();
        std::ranges::move(wire::split_words(*recorded_, ","), std::back_inserter(paths));
    }
    for (const DiskPtr& disk : all_)
        paths.push_back(shown(disk->path));
    const std::string text = join_text(std::set(paths.begin(), paths.end()), ",");
    if (text != recorded_)
        CO_TRY(co_await port::replace_file(home, directory, kListOfDisks, Bytes::copy(text)));
    recorded_ = text;
    for (const std::string& path : paths)
        if (const std::string root = path == "." ? directory : path;
            std::ranges::count(all_, root, &Disk::path) == 0)
            all_.push_back(std::make_shared<Disk>(root, home.volume({root, directory})));
    for (const DiskPtr& disk : all_) {
        const bool is_listed =
            std::ranges::count(listed, disk->path) + std::ranges::count(listed, shown(disk->path)) >
            0;
        if (std::exchange(disk->is_listed, is_listed) != is_listed) disk->is_copied = false;
    }
    co_return Result<>();
}

port::Task<> Disks::watch() {
    if (std::exchange(is_following_, true)) co_return;
    if (const auto followed = co_await follow_setting(); !followed)
        log_.warn("the setting disks is not in force yet: " + followed.error().context);
    is_following_ = false;
    for (const DiskPtr& disk : std::vector(all_)) {
        if (disk->error && !disk->is_listed && (!disk->is_readable || disk->is_copied)) {
            forget(disk);
        } else if (!disk->is_probed && access_.now() >= disk->next_probe && !access_.closing()) {
            access_.scope().spawn("fragment.probe", probe(disk));
        }
    }
}

port::Task<Result<>> Disks::open() {
    const auto is_known = [](const DiskPtr& disk) { return disk->lock || disk->error; };
    if (!is_open_) co_await watch();
    for (const Instant end = access_.now() + kOpeningTime; !is_open_;) {
        is_open_ = !all_.empty() && std::ranges::all_of(all_, is_known);
        if (access_.closing() || access_.now() > end)
            co_return fail(Errc::Unavailable, "the disks of the node are not open yet");
        co_await access_.pause(milliseconds(2));
    }
    co_return Result<>();
}

port::Task<> Disks::probe(DiskPtr disk) {
    disk->is_probed = true;
    const Result<> examined = co_await examine(disk);
    disk->is_probed = false;
    if (examined || (examined.error().code == Errc::Limit && disk->lock)) co_return;
    note_error(*disk, examined.error());
    // Without the lock, the disk can be unmounted. But on a disk that hangs, closing it may hang.
    if (examined.error().code != Errc::Timeout) disk->lock.reset();
}

port::Task<Result<>> Disks::examine(DiskPtr disk) {
    port::Volume& volume = *disk->volume;
    const auto mark = co_await volume.load(top() + kMarkFile, sizeof(uint64_t));
    if (mark || mark.error().code != Errc::Limit) disk->is_readable = mark.has_value();
    if (!mark && mark.error().code != Errc::NotFound) co_return std::unexpected(mark.error());
    if (!mark || *mark != disk->mark) {
        disk->lock.reset();
        const auto list = co_await volume.load(top() + kDamageFile, kDamagedKept * kNonceBytes);
        disk->mark = mark.value_or(Bytes());
        disk->damaged = disk->recorded_damage = nonces_in(list.value_or(Bytes()).view());
        disk->is_copied = false;
    }
    auto going_on = disk->works() ? tend(disk) : take_into_use(disk);
    co_return co_await std::move(going_on);
}

// If the setting now spells a directory differently, the new path takes the place of the old one.
Result<std::unique_ptr<port::FileLock>> Disks::lock(Disk& disk) {
    disk.lock.reset();
    const std::string path = disk.path + "/" + top() + "/lock";
    auto taken = access_.shard().disk().lock(path);
    if (taken || taken.error().code != Errc::Conflict) return taken;
    const auto holder = std::ranges::find_if(
        all_, [&disk](const DiskPtr& other) { return other->lock && other->mark == disk.mark; });
    if (holder == all_.end()) return taken;
    disk.is_readable = false;
    if ((*holder)->is_listed || !disk.is_listed)
        return fail(Errc::Conflict, "it is the same directory as " + (*holder)->path);
    forget(DiskPtr(*holder));
    return access_.shard().disk().lock(path);
}

port::Task<Result<>> Disks::take_into_use(DiskPtr disk) {
    port::Volume& volume = *disk->volume;
    CO_TRY(co_await volume.make_folder(top()));
    disk->space = CO_TRY(co_await volume.space());
    co_await find_foreign(disk);
    auto held = CO_TRY(lock(*disk));
    // A disk that has failed must prove that it takes writes. A full one is still read.
    if (const bool is_new = disk->mark.empty(); is_new || disk->error) {
        const Bytes mark =
            is_new ? Bytes::copy(big_endian(access_.shard().entropy().next())) : disk->mark;
        const auto stored = co_await volume.store(top() + kMarkFile, mark);
        if (!stored && (is_new || stored.error().code != Errc::NoSpace)) co_return stored;
        disk->mark = mark;
    }
    disk->lock = std::move(held);
    disk->folders.clear();
    disk->error.reset();
    disk->is_readable = true;
    disk->is_copied = false;
    ++epoch_;
    log_.info("the disk " + disk->path + " is open for the fragments of files");
    co_return Result<>();
}

port::Task<Result<>> Disks::tend(DiskPtr disk) {
    port::Volume& volume = *disk->volume;
    disk->space = CO_TRY(co_await volume.space());
    if (!disk->foreign.empty()) co_await find_foreign(disk);
    // The node never deletes a folder, so another program has.
    if (access_.now() >= disk->next_listing) {
        disk->next_listing = access_.now() + kListingPause;
        const size_t expected = std::max(disk->folders_listed, disk->folders.size());
        disk->folders_listed = CO_TRY(co_await folders_on(disk)).size();
        if (disk->folders_listed < expected) {
            disk->folders.clear();
            note_loss();
        }
    }
    // A quota is not part of the free space, so only a write shows that there is room again.
    if (disk->has_refused && exceeds_reserve(disk->space)) {
        const std::string path = top() + kTrialFile;
        const Bytes zeros = Bytes::copy(std::string(chunk::kStoredBytesMost, 0));
        disk->has_refused = !co_await volume.store(path, zeros);
        std::ignore = co_await volume.remove(std::vector(1, path));
    }
    if (disk->damaged == disk->recorded_damage) co_return Result<>();
    auto damaged = disk->damaged;
    const std::string list = join_text(damaged, "", [](uint64_t one) { return big_endian(one); });
    if (co_await volume.store(top() + kDamageFile, Bytes::copy(list)))
        disk->recorded_damage = std::move(damaged);
    co_return Result<>();
}

port::Task<> Disks::find_foreign(DiskPtr disk) {
    auto names = co_await disk->volume->list("");
    if (!names) co_return;
    std::erase_if(*names, [own = top()](const std::string& name) {
        return !name.starts_with(kTopPrefix) || name == own;
    });
    disk->foreign = std::move(*names);
}

void Disks::note_error(Disk& disk, const Error& error) {
    if (error.code == Errc::Io) disk.next_probe = access_.now() + kRestAfterIoError;
    if (std::exchange(disk.error, error.context)) return;
    ++epoch_;
    log_.error("the disk " + disk.path + " has failed: " + error.context);
}

void Disks::forget(const DiskPtr& disk) {
    if (disk->is_listed || std::erase(all_, disk) == 0) return;
    disk->lock.reset();
    ++epoch_;
    log_.info("the disk " + disk->path + " is no longer used for fragments");
}

// This is rendezvous hashing, weighted by size. A disk that is being drained comes first, so that a
// reader cannot miss a fragment on both ends of its move. A disk that has failed comes last.
std::vector<Disks::DiskPtr> Disks::order_for(const Name& name) const {
    std::multimap<std::tuple<bool, bool, double>, DiskPtr> ranked;
    for (const DiskPtr& disk : all_) {
        if (!disk->lock && !(disk->error && disk->is_readable)) continue;
        const uint64_t hash = stable_hash(disk->mark.str() + big_endian(name.fragment.nonce));
        const double chance = std::ldexp(static_cast<double>(hash | 1), -64);
        const double rank = -std::log(chance) / static_cast<double>(disk->space.total | 1);
        ranked.emplace(std::tuple(!disk->works(), disk->is_listed, rank), disk);
    }
    std::vector<DiskPtr> order;
    order.reserve(ranked.size());
    for (auto& [rank, disk] : ranked)
        order.push_back(std::move(disk));
    return order;
}

port::Task<Result<>> Disks::store_on(DiskPtr disk, ToStore fragment) {
    const Name& name = fragment.name;
    if (!disk->folders.contains(name.folder())) {
        CO_TRY(co_await disk->volume->make_folder(top() + "/" + name.folder().text()));
        disk->folders.insert(name.folder());
    }
    disk->space.available -= std::min(disk->space.available, name.bytes);
    auto writing = fragment.is_new ? disk->volume->create(path_of(name), fragment.content)
                                   : disk->volume->store(path_of(name), fragment.content);
    CO_TRY(co_await std::move(writing));
    disk->damaged.erase(name.fragment.nonce);
    co_return Result<>();
}

port::Task<Result<>> Disks::store(ToStore fragment, DiskPtr except) {
    const Name& name = fragment.name;
    CO_TRY(co_await open());
    const std::string path = path_of(name);
    if (!writing_.insert(path).second)
        co_return fail(Errc::Unavailable, "the fragment is being written already");
    Result<> stored =
        fail(Errc::NoSpace, "node " + to_string(access_.self()) + " has no disk with room");
    const std::vector<DiskPtr> order = order_for(name);
    for (const DiskPtr& disk : order) {
        if (disk == except || !disk->has_room() || disk->writes >= kDiskRequestsMax) continue;
        ++disk->writes;
        stored = co_await store_on(disk, fragment);
        --disk->writes;
        if (stored) break;
        if (stored.error().code == Errc::NoSpace)
            disk->has_refused = true;
        else if (stored.error().code != Errc::Limit)
            note_error(*disk, stored.error());
    }
    for (const DiskPtr& disk : order)
        if (stored && disk->damaged.contains(name.fragment.nonce))
            std::ignore = co_await remove(disk, std::vector(1, name));
    writing_.erase(path);
    co_return stored;
}

// A damaged file stays until a good one has replaced it, because the fault may be in the memory.
port::Task<Result<Bytes>> Disks::load_from(DiskPtr disk, Name name, bool only_checks) {
    const size_t bytes = std::min(name.bytes, chunk::kStoredBytesMost);
    const bool was_written = writing_.contains(path_of(name));
    auto content = co_await disk->volume->load(path_of(name), bytes);
    if (content && name.matches(*content))
        disk->damaged.erase(name.fragment.nonce);
    else if (!content &&
             (content.error().code == Errc::Limit || content.error().code == Errc::Timeout))
        content = fail(Errc::Unavailable, content.error().context);
    else if (content || content.error().code != Errc::NotFound) {
        const std::string what = "the fragment " + disk->path + "/" + path_of(name) + " is damaged";
        const bool is_noted = !only_checks && !was_written && !writing_.contains(path_of(name));
        if (is_noted && disk->damaged.size() >= kDamagedKept)
            note_error(*disk, {Errc::Io, "too many of its fragments are damaged"});
        else if (is_noted && disk->damaged.insert(name.fragment.nonce).second)
            log_.warn(what);
        content = fail(Errc::NotFound, what);
    }
    co_return content;
}

port::Task<Result<Bytes>> Disks::load(Name name, bool only_checks) {
    CO_TRY(co_await open());
    for (const DiskPtr& disk : order_for(name)) {
        auto content = co_await load_from(disk, name, only_checks);
        if (content || content.error().code != Errc::NotFound) co_return content;
    }
    // The fragment may come back with its disk, so a backup must not leave the chunk out.
    const bool is_certain = std::ranges::all_of(all_, &Disk::works);
    co_return fail(is_certain ? Errc::NotFound : Errc::Unavailable,
                   "node " + to_string(access_.self()) + " lacks its fragment");
}

port::Task<Result<Bytes>> Disks::find(std::vector<Name> names) {
    CO_TRY(co_await open());
    std::string flags(names.size(), 0);
    for (const DiskPtr& disk : working()) {
        std::map<std::string, size_t> positions;
        std::vector<std::string> paths;
        for (size_t i = 0; i < names.size(); ++i)
            if (flags[i] == 0 && !disk->damaged.contains(names[i].fragment.nonce))
                positions[paths.emplace_back(path_of(names[i]))] = i;
        const auto found = co_await disk->volume->find(std::move(paths));
        if (!found && found.error().code != Errc::Limit) note_error(*disk, found.error());
        if (!found) co_return fail(Errc::Unavailable, found.error().context);
        for (const std::string& path : *found)
            flags[positions[path]] = 1;
    }
    co_return Bytes::copy(flags);
}

std::vector<Disks::DiskPtr> Disks::working() const {
    std::vector<DiskPtr> disks = order_for({});
    std::erase_if(disks, std::not_fn(&Disk::works));
    return disks;
}

std::vector<Disks::DiskPtr> Disks::to_drain() const {
    std::vector<DiskPtr> disks = order_for({});
    std::erase_if(disks, [](const DiskPtr& disk) {
        return disk->works() ? disk->is_listed : !disk->is_readable || disk->is_copied;
    });
    return disks;
}

port::Task<Result<std::vector<Folder>>> Disks::folders_on(DiskPtr disk) {
    const auto entries = CO_TRY(co_await disk->volume->list(top()));
    std::vector<Folder> folders;
    for (const std::string& entry : entries)
        if (const auto folder = Folder::named(entry)) folders.push_back(*folder);
    co_return folders;
}

port::Task<Result<std::vector<Name>>> Disks::names_in(DiskPtr disk, Folder folder) {
    constexpr std::string_view kUnfinished = port::Volume::kUnfinished;
    const std::string parent = top() + "/" + folder.text();
    const auto files = co_await disk->volume->list(parent);
    std::vector<Name> names;
    if (!files && files.error().code == Errc::NotFound) co_return names;
    if (!files) co_return std::unexpected(files.error());
    for (const std::string& file : *files) {
        if (const auto name = Name::of_file(folder, file, access_.self())) names.push_back(*name);
        if (!file.ends_with(kUnfinished) || !disk->works()) continue;
        const std::string path = parent + "/" + file.substr(0, file.size() - kUnfinished.size());
        if (!writing_.insert(path).second) continue;
        std::ignore =
            co_await disk->volume->remove(std::vector(1, path + std::string(kUnfinished)));
        writing_.erase(path);
    }
    co_return names;
}

port::Task<Result<>> Disks::remove(DiskPtr disk, std::vector<Name> names) {
    if (!disk->works())
        co_return fail(Errc::Unavailable, "the disk " + disk->path + " is not in use");
    std::vector<std::string> paths;
    for (const Name& name : names) {
        paths.push_back(path_of(name));
        disk->damaged.erase(name.fragment.nonce);
    }
    const auto removed = co_await disk->volume->remove(std::move(paths));
    if (!removed) note_error(*disk, removed.error());
    co_return removed;
}

bool Disks::has_room() const { return std::ranges::any_of(all_, &Disk::has_room); }

bool Disks::has_faults() const {
    const auto is_faulty = [](const DiskPtr& one) {
        return !one->works() || !one->damaged.empty();
    };
    const auto has_failed = [](const DiskReport& one) { return one.error.has_value(); };
    return std::ranges::any_of(all_, is_faulty) || std::ranges::any_of(reports(), has_failed);
}

std::vector<DiskReport> Disks::reports() const {
    std::vector<DiskReport> all;
    for (const DiskPtr& disk : all_) {
        if (!disk->lock && !disk->error) continue;
        const char* state = disk->error        ? "failed"
                            : !disk->is_listed ? "draining"
                            : disk->has_room() ? "serving"
                                               : "full";
        all.push_back({access_.self().value, disk->path, state, disk->space.total,
                       disk->space.available, disk->error, disk->foreign});
    }
    const std::vector<port::ValueDisk> pack_disks = access_.events().pack_disks();
    // Packs and fragments may each have locked a directory by another one of its names.
    const auto has_working_alias = [&](const std::string& path) {
        const auto own = std::ranges::find(all_, path, &Disk::path);
        if (own == all_.end() || !(*own)->lock) return false;
        return std::ranges::any_of(pack_disks, [&](const port::ValueDisk& packs) {
            const auto other = std::ranges::find(all_, packs.path, &Disk::path);
            return !packs.error && other != all_.end() && !(*other)->lock &&
                   (*other)->mark == (*own)->mark;
        });
    };
    for (const port::ValueDisk& packs : pack_disks) {
        if (packs.error ? has_working_alias(packs.path) : !packs.is_draining) continue;
        auto known = std::ranges::find(all, packs.path, &DiskReport::path);
        if (known == all.end()) known = all.emplace(known);
        if (!known->error)
            *known = {access_.self().value,
                      packs.path,
                      packs.error ? "failed" : "draining",
                      packs.total_bytes,
                      packs.available_bytes,
                      packs.error};
    }
    return all;
}

}  // namespace asterias::fragment
