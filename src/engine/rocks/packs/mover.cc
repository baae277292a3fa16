#include <algorithm>

#include "base/ascii.h"
#include "base/big_endian.h"
#include "engine/rocks/packs/mover_internal.h"

namespace asterias::engine::packs {
namespace {

constexpr Duration kHomePause = milliseconds(100), kProbePause = seconds(1),
                   kStampPause = seconds(5);
constexpr Duration kListingPause = seconds(60), kRestAfterError = seconds(60);
constexpr uint64_t kNumbersAhead = 1024;
constexpr size_t kStampsKept = 1000;
constexpr size_t kPacksOfLook = 4096;
constexpr uint64_t kOpenPacksPart = 8;  // of the home's file system

std::string random_name() { return to_hex(random_mark().substr(0, 8)); }

}  // namespace

Mover::Mover(Store& store, std::function<void(uint64_t)> rescue)
    : store_(store),
      places_(store.files.places),
      rescue_(std::move(rescue)),
      may_write_(store.options.pause > Duration::zero()),
      run_(random_name()),
      record_(store.disks_at_opening()),
      home_(places_.home.path, places_.home) {
    std::unique_lock lock(mutex_);
    for (const std::string& path : record_.paths)
        start_drive(path);
    examined_.wait(lock, [this] {
        return std::ranges::all_of(drives_, [](auto& one) { return one.is_readable || one.error; });
    });
}

Mover::~Mover() {
    is_stopping_ = true;
    home_.bell.stop();
    if (home_.thread.joinable()) home_.thread.join();
    for (Drive& drive : drives_) {
        drive.bell.stop();
        drive.thread.join();
    }
}

void Mover::use(const std::vector<std::string>& paths) {
    const std::lock_guard lock(mutex_);
    listed_.emplace(paths.begin(), paths.end());
    if (!home_.thread.joinable() && !(paths.empty() && drives_.empty()))
        home_.thread = std::thread([this] { run_home(); });
}

std::vector<port::ValueDisk> Mover::report() {
    const std::lock_guard lock(mutex_);
    std::vector<port::ValueDisk> all;
    std::set<uint64_t> devices{home_.probe.device};
    for (const Drive& drive : drives_) {
        if (!drive.is_readable && !drive.error) continue;
        const uint64_t room = room_on(drive);
        all.push_back({.path = drive.path,
                       .total_bytes = drive.probe.space.total,
                       .available_bytes = drive.probe.space.available,
                       .room = room > 0 && devices.insert(drive.probe.device).second ? room : 0,
                       .is_draining = !is_listed(drive),
                       .error = drive.error,
                       .foreign = drive.foreign});
    }
    return all;
}

// --- the home ------------------------------------------------------------------------------------

void Mover::run_home() {
    if (may_write_) home_.folder.remove_unfinished();
    while (home_.bell.wait(kHomePause) && !store_.files.disk().failed()) {
        keep_record();
        remove_surplus(home_);
        look_at_home();
        if (move_to(home_)) home_.bell.ring();
    }
}

std::string Mover::own_stamp() const {
    const bool has_one = !record_.stamps.empty() && record_.stamps.back().starts_with(run_);
    return has_one ? record_.stamps.back() : "";
}

// The record has the last stamp of each run, which stands for the earlier ones too.
bool Mover::knows(const std::string& stamp) const {
    return std::ranges::any_of(record_.stamps, [&](const std::string& last) {
        return stamp.starts_with(last.substr(0, run_.size())) && stamp <= last;
    });
}

void Mover::keep_record() {
    port::Engine& tables = store_.tables.engine;
    if (written_ && tables.durable() < written_->first) return;
    std::unique_lock lock(mutex_);
    if (written_) {
        record_ = std::move(written_->second);
        for (Drive& drive : drives_)
            drive.bell.ring();
    }
    written_.reset();
    drives_.remove_if([](Drive& drive) {
        if (drive.has_ended) drive.thread.join();
        return drive.has_ended;
    });
    std::set<std::string> paths = listed_.value_or(std::set<std::string>());
    for (const std::string& path : paths)
        if ((!may_write_ || std::ranges::count(record_.paths, path) > 0) &&
            std::ranges::count(drives_, path, &Drive::path) == 0)
            start_drive(path);
    for (const Drive& drive : drives_)
        paths.insert(drive.path);
    const bool has_stamp = !own_stamp().empty();
    const bool is_stamp_due = !has_stamp || (has_moved_ && Clock::now() >= next_stamp_);
    const uint64_t last_pack = store_.last_pack();
    if (!may_write_ || (!is_stamp_due && std::ranges::equal(paths, record_.paths) &&
                        last_pack + kNumbersAhead / 2 <= record_.last_pack))
        return;
    DiskRecord next{record_.name.empty() ? random_name() : record_.name,
                    last_pack + kNumbersAhead,
                    {paths.begin(), paths.end()},
                    record_.stamps};
    const bool had_moved = std::exchange(has_moved_, false);
    lock.unlock();
    if (has_stamp) next.stamps.pop_back();
    next.stamps.push_back(run_ + to_hex(big_endian(++stamps_made_)));
    if (had_moved) next_stamp_ = Clock::now() + kStampPause;
    if (next.stamps.size() > kStampsKept) next.stamps.erase(next.stamps.begin());
    port::EngineBatch row;
    row.put(Bytes::literal(kDisksKey), members::encode(next));
    const auto seq = tables.write(row);
    if (!seq) {
        lock.lock();
        has_moved_ |= had_moved;
        return;
    }
    written_.emplace(*seq, std::move(next));
    tables.request_flush();
}

void Mover::look_at_home() {
    const auto probe = home_.folder.probe(false);
    const std::vector<uint64_t> all = places_.packs_in(home_.folder, kPacksOfLook);
    std::vector<uint64_t> closed;
    uint64_t closed_bytes = 0, open_bytes = 0;
    std::pair<uint64_t, uint64_t> largest_open;  // its size, and its number
    store_.with_packs([&](const auto& packs) {
        for (const uint64_t number : all) {
            const auto found = packs.find(number);
            if (found == packs.end()) continue;
            const Store::Pack& pack = found->second;
            (pack.is_open ? open_bytes : closed_bytes) += pack.settled;
            if (!pack.is_open)
                closed.push_back(number);
            else if (!pack.is_staged)
                largest_open = std::max(largest_open, {pack.settled, number});
        }
    });
    std::unique_lock lock(mutex_);
    home_.is_readable = probe.has_value();
    if (probe) home_.probe = *probe;
    closed_ = std::move(closed);
    std::erase_if(taken_, [now = Clock::now()](const auto& pack) { return pack.second <= now; });
    if (Drive* const next = emptiest_idle(); next && next_move(true)) next->bell.ring();
    const bool can_leave = has_room();
    const bool is_slow = can_leave && closed_bytes > store_.options.pack_bytes && next_move(true);
    store_.outflow = is_slow                        ? Store::Outflow::Slow
                     : can_leave || drives_.empty() ? Store::Outflow::Free
                                                    : Store::Outflow::Blocked;
    store_.is_crowded =
        is_slow && home_.probe.space.available < kReservesOfWriters * store_.options.reserve_bytes;
    lock.unlock();
    // Each group has an open pack, and many groups could fill a small home with them.
    if (can_leave && open_bytes > home_.probe.space.total / kOpenPacksPart)
        store_.close(largest_open.second);
}

// --- the other disks -----------------------------------------------------------------------------

void Mover::start_drive(const std::string& path) {
    Folder& folder = places_.folder_at(path + "/" + std::string(kFolderPrefix) + record_.name);
    Drive& drive = drives_.emplace_back(path, folder);
    drive.is_new = listed_.has_value();
    drive.thread = std::thread([this, &drive] { run(drive); });
}

void Mover::run(Drive& drive) {
    while (!is_stopping_) {
        if (Clock::now() >= drive.next_probe) watch(drive);
        remove_surplus(drive);
        if (retire(drive)) return;
        if (move_to(drive)) continue;
        drive.bell.wait(kProbePause);
        const std::lock_guard lock(mutex_);
        drive.is_idle = false;
    }
}

void Mover::watch(Drive& drive) {
    drive.next_probe = Clock::now() + kProbePause;
    const Result<void> examined = examine(drive);
    if (!examined && (examined.error().code != Errc::Limit || !drive.is_readable)) {
        places_.lose(drive.folder, places_.packs_in(drive.folder));
        drive.folder.close();  // so that the disk can be unmounted
        note_error(drive, examined.error());
        const std::lock_guard lock(mutex_);
        drive.is_readable = false;
    }
    examined_.notify_all();
}

Result<void> Mover::examine(Drive& drive) {
    std::unique_lock lock(mutex_);
    const std::string stamp = own_stamp();
    const bool is_wanted = is_listed(drive);
    lock.unlock();
    const std::string& mark = store_.options.rule.disk_mark;
    const bool is_accepted = mark.empty() || TRY(drive.folder.has_beside(mark));
    const bool may_stamp = !stamp.empty() && is_accepted;
    auto probed = drive.folder.probe(may_stamp && is_wanted);
    // The node has yet to accept a new disk, or reports why it does not.
    if (!probed && probed.error().code == Errc::NotFound && !is_accepted && drive.is_new) return {};
    const Folder::Probe probe = TRY(std::move(probed));
    lock.lock();
    drive.is_new = false;
    drive.is_accepted = is_accepted;
    // The tables of an older copy would take the newer packs for garbage.
    if (!probe.stamp.empty() && !knows(probe.stamp))
        return fail(Errc::Conflict,
                    "another copy of the data directory has used it. Start the node on that copy, "
                    "or delete " +
                        drive.folder.stamp_path() + " to give up what only that copy has");
    const bool is_new = !drive.is_readable || probe.stamp != drive.probe.stamp;
    drive.probe = probe;
    lock.unlock();
    if (is_new || Clock::now() >= drive.next_listing) TRY(list(drive));
    if (stamp.empty()) drive.next_probe = {};
    if (!may_stamp || (probe.stamp == stamp && !drive.error)) return {};
    if (Clock::now() < drive.next_write && !(is_new && probe.stamp.empty())) return {};
    // A disk that has failed must prove that it takes writes.
    const Result<void> stamped = drive.folder.stamp(stamp);
    if (!stamped && stamped.error().code != Errc::NoSpace) {
        note_error(drive, stamped.error());
        return {};
    }
    lock.lock();
    if (stamped) drive.probe.stamp = stamp;
    drive.error.reset();
    return {};
}

Result<void> Mover::list(Drive& drive) {
    Folder& folder = drive.folder;
    const std::vector<uint64_t> known = places_.packs_in(folder);
    std::set<uint64_t> gone(known.begin(), known.end());
    for (const std::string& name : TRY(folder.names())) {
        const uint64_t pack = pack_named(name);
        if (pack == kNoPack || gone.erase(pack) > 0) continue;
        const auto bytes = folder.size_of(pack);
        if (!bytes && bytes.error().code == Errc::Io) continue;  // that costs only this pack
        if (!bytes) return std::unexpected(bytes.error());
        places_.offer(pack, folder, *bytes);
        store_.adopt(pack, *bytes);
    }
    places_.lose(folder, {gone.begin(), gone.end()});
    if (may_write_) folder.remove_unfinished();
    std::vector<std::string> foreign;
    for (const std::string& name : TRY(folder.names(true)))
        if (name.starts_with(kFolderPrefix) && !folder.path.ends_with(name))
            foreign.push_back(name);
    drive.next_listing = Clock::now() + kListingPause;
    const std::lock_guard lock(mutex_);
    drive.foreign = std::move(foreign);
    drive.is_readable = true;
    return {};
}

void Mover::note_error(Drive& drive, const Error& error) {
    if (error.code == Errc::Io) drive.next_write = Clock::now() + kRestAfterError;
    if (!drive.error && store_.options.log)
        store_.options.log->error("the disk " + drive.path + " takes no packs: " + error.context);
    const std::lock_guard lock(mutex_);
    drive.error = error.context;
}

// A disk that cannot be read may have any pack that is missing.
bool Mover::retire(Drive& drive) {
    std::unique_lock lock(mutex_);
    if (!may_write_ || is_listed(drive)) return false;
    lock.unlock();
    if (drive.is_readable) {
        const auto is_empty = [&] { return places_.packs_in(drive.folder, 1).empty(); };
        if (!is_empty() || !list(drive) || !is_empty()) return false;
        remove_surplus(drive);
        drive.folder.dissolve();
    } else if (!drive.is_new && places_.is_incomplete()) {
        return false;
    }
    drive.folder.close();
    lock.lock();
    drive.has_ended = true;
    return true;
}

// --- moving --------------------------------------------------------------------------------------

// Fragments leave the same space on a disk.
uint64_t Mover::room_on(const Drive& drive) const {
    const port::Space& space = drive.probe.space;
    const bool is_home = &drive == &home_;
    if (!may_write_ || !drive.is_readable || drive.has_ended) return 0;
    if (!is_home && (drive.error || !drive.is_accepted || !is_listed(drive) ||
                     !drive.probe.stamp.starts_with(run_)))
        return 0;
    const uint64_t left = is_home ? kReservesOfCopies * store_.options.reserve_bytes
                                  : port::default_reserve(space.total) * 3 / 2;
    return space.available - std::min(space.available, std::max(left, store_.options.pack_bytes));
}

bool Mover::has_room() const {
    return std::ranges::any_of(drives_, [this](const Drive& drive) { return room_on(drive) > 0; });
}

Mover::Drive* Mover::emptiest_idle() {
    const auto share = [this](const Drive& drive) {
        return static_cast<double>(places_.bytes_in(drive.folder)) /
               static_cast<double>(drive.probe.space.total);
    };
    Drive* best = nullptr;
    for (Drive& drive : drives_)
        if (drive.is_idle && room_on(drive) > 0 && (!best || share(drive) < share(*best)))
            best = &drive;
    return best;
}

// The home goes first, because writers wait for its space.
std::optional<Mover::Move> Mover::next_move(bool leaves_home) {
    if (leaves_home)
        for (const uint64_t pack : closed_)
            if (pack <= record_.last_pack && !taken_.contains(pack) && places_.is_at_home(pack))
                return Move{pack, &home_.folder};
    for (Drive& drive : drives_)
        if (drive.is_readable && (drive.error || !is_listed(drive)))
            for (const uint64_t pack : places_.packs_in(drive.folder, taken_.size() + 1))
                if (!taken_.contains(pack)) return Move{pack, &drive.folder};
    return std::nullopt;
}

bool Mover::move_to(Drive& drive) {
    std::unique_lock lock(mutex_);
    drive.is_idle = true;
    const bool is_home = &drive == &home_;
    const std::optional<Move> move = next_move(!is_home);
    if (!move || room_on(drive) == 0 || store_.files.disk().failed()) return false;
    if (is_home && (has_room() || written_ || Clock::now() < drive.next_write)) return false;
    if (Drive* const best = is_home ? &drive : emptiest_idle(); best != &drive) {
        best->bell.ring();
        return false;
    }
    drive.is_idle = false;
    taken_[move->pack] = Clock::time_point::max();
    if (Drive* const next = emptiest_idle(); next && next_move(true)) next->bell.ring();
    lock.unlock();

    const Result<uint64_t> bytes = drive.folder.copy_from(*move->source, move->pack, is_stopping_);
    const bool is_unreadable = !bytes && bytes.error().code == Errc::Corrupt;
    if (bytes) {
        places_.put(move->pack, drive.folder, *bytes);
        store_.adopt(move->pack, *bytes);
        home_.bell.ring();
    } else {
        drive.folder.remove_unfinished();
        drive.next_probe = {};
        if (is_unreadable) rescue_(move->pack);
        if (bytes.error().code == Errc::Io || bytes.error().code == Errc::Timeout)
            note_error(drive, bytes.error());
    }
    lock.lock();
    has_moved_ |= bytes.has_value();
    if (is_unreadable)
        taken_[move->pack] = Clock::now() + kRestAfterError;
    else
        taken_.erase(move->pack);
    // After any other error, the disk has no room until its next probe.
    uint64_t& available = drive.probe.space.available;
    if (!is_unreadable) available -= std::min(available, bytes.value_or(available));
    return bytes || is_unreadable;
}

void Mover::remove_surplus(Drive& drive) {
    if (!may_write_ || !drive.is_readable) return;
    for (const auto& [pack, place] : places_.take_surplus(drive.folder))
        if (!is_stopping_ && (!place || drive.folder.has_own_file(pack, *place)))
            drive.folder.remove(pack);
}

}  // namespace asterias::engine::packs
