// service/fragment/disks.h: the fragments on the disks of this node. Each is a file.
// 1. Only this node knows which disk has a fragment. It keeps no index, but tries its disks in an
//    order that follows from the fragment's name and their sizes.
// 2. A disk that fails takes no fragments, and counts as empty, until a probe succeeds again. As
//    long as it can be read, it is read.
// 3. A disk that has left the setting is remembered over restarts until it is empty, or copied.
// 4. Each disk has a list of its damaged fragments, so that a restart does not hide them.
// Threading: shard 0.
#pragma once

#include <set>

#include "base/log.h"
#include "port/volume.h"
#include "service/fragment/names.h"
#include "service/fragment/status.h"

namespace asterias::fragment {

class Disks {
public:
    struct Disk {
        std::string path;
        std::unique_ptr<port::Volume> volume;
        std::unique_ptr<port::FileLock> lock{};  // no fragment is written or freed without it
        Bytes mark{};                            // tells this disk from its replacement
        port::Space space{};
        std::set<Folder> folders{};                       // that are known to be durable
        std::set<uint64_t> damaged{}, recorded_damage{};  // nonces
        std::vector<std::string> foreign{};
        std::optional<std::string> error{};
        Instant next_probe{}, next_listing{};
        size_t writes = 0, folders_listed = 0;
        bool is_listed = true, is_probed = false, is_readable = false;
        bool has_refused = false;  // a write, for lack of space
        bool is_copied = false;    // it has failed, and other disks have all that could be read

        bool works() const { return lock && !error; }
        bool has_room() const;
    };
    using DiskPtr = std::shared_ptr<Disk>;

    // `access` outlives this object.
    Disks(node::ClusterAccess& access, Log log) : access_(access), log_(log) {}

    void set_paths(std::string setting) { setting_ = std::move(setting); }
    bool has_paths() const { return !setting_.empty(); }
    // Follows the setting, and starts the probes that are due. Call it about once a second.
    port::Task<> watch();
    // Waits briefly until each disk was probed once. The functions below that do not take a disk
    // call this themselves.
    port::Task<Result<>> open();

    // Errors: NoSpace (no disk other than `except` takes it), Unavailable, and those of a disk.
    port::Task<Result<>> store(ToStore fragment, DiskPtr except = {});
    // These check the content. Errors: NotFound (also if it is damaged), Unavailable.
    // With `only_checks`, damage is not remembered.
    port::Task<Result<Bytes>> load(Name name, bool only_checks);
    port::Task<Result<Bytes>> load_from(DiskPtr disk, Name name, bool only_checks = false);
    // Returns a byte for each name, which is 1 if the fragment is here and not known as damaged.
    port::Task<Result<Bytes>> find(std::vector<Name> names);

    std::vector<DiskPtr> working() const;
    // The disks whose fragments must go to other disks.
    std::vector<DiskPtr> to_drain() const;
    port::Task<Result<std::vector<Folder>>> folders_on(DiskPtr disk);
    // Also deletes the unfinished files of an earlier process.
    port::Task<Result<std::vector<Name>>> names_in(DiskPtr disk, Folder folder);
    port::Task<Result<>> remove(DiskPtr disk, std::vector<Name> names);
    void forget(const DiskPtr& disk);

    // Changes whenever fragments may have vanished or come back.
    uint64_t epoch() const { return epoch_; }
    void note_loss() { ++epoch_; }
    bool has_room() const;
    bool has_faults() const;
    std::vector<DiskReport> reports() const;

private:
    std::string top() const;
    std::string path_of(const Name& name) const { return top() + "/" + name.path(); }
    std::vector<DiskPtr> order_for(const Name& name) const;
    port::Task<Result<>> follow_setting();
    port::Task<> probe(DiskPtr disk);
    port::Task<Result<>> examine(DiskPtr disk);
    port::Task<Result<>> take_into_use(DiskPtr disk);
    Result<std::unique_ptr<port::FileLock>> lock(Disk& disk);
    port::Task<Result<>> tend(DiskPtr disk);
    port::Task<> find_foreign(DiskPtr disk);
    port::Task<Result<>> store_on(DiskPtr disk, ToStore fragment);
    void note_error(Disk& disk, const Error& error);

    node::ClusterAccess& access_;
    const Log log_;
    std::string setting_;
    std::optional<std::string> recorded_;  // the content of the file that lists the disks
    std::vector<DiskPtr> all_;
    std::set<std::string> writing_;  // paths
    uint64_t epoch_ = 0;
    bool is_following_ = false, is_open_ = false;
};

}  // namespace asterias::fragment
