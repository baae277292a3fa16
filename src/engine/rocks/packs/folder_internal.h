// engine/rocks/packs/folder_internal.h: a directory with packs. It is the *home*, which has the
// tables, or lies on another disk.
// 1. All calls to another disk run on that disk's own threads, and callers wait for a limited time.
// 2. After such a timeout, all calls fail until the disk has ended those that it was given. So a
//    late deletion cannot overtake a later listing.
// Threading: call() and the const functions are for any thread, and the others for one owner.
#pragma once

#include <atomic>
#include <memory>
#include <set>

#include "base/result.h"
#include "engine/rocks/worker.h"
#include "port/disk.h"
#include "port/disk_gate.h"

namespace asterias::engine::packs {

inline constexpr std::string_view kFolderPrefix = "packs-";

class Folder {
public:
    struct Probe {
        std::string stamp;  // empty if the folder has none
        port::Space space;
        uint64_t device = 0;
    };

    // `home` is null for the home itself. Only folders on the home's device pass the gate.
    Folder(std::string directory, const Folder* home, port::DiskGate* gate)
        : path(std::move(directory)), home_(home), gate_(gate) {}

    std::string path_of(uint64_t pack) const;
    std::string stamp_path() const { return path + "/stamp"; }

    // `work` returns a Result, and owns all that it uses, because it may outlast the call.
    template <typename Work>
    std::invoke_result_t<Work&> call(Work work) {
        if (!home_) return work();
        const auto result = std::make_shared<std::invoke_result_t<Work&>>();
        TRY(run([result, own = std::move(work)]() mutable { *result = own(); }));
        return std::move(*result);
    }

    // Returns true if the directory that contains this folder has a file with this relative path.
    Result<bool> has_beside(const std::string& name);
    // Opens and locks the folder if necessary, and reads from its device.
    // Errors: Limit (the process lacks resources, which says nothing about the disk), and others.
    Result<Probe> probe(bool creates);
    void close() { directory_.reset(); }

    // The following require a successful probe().
    Result<void> stamp(std::string text);
    // Returns the names in this folder, or in the directory that contains it.
    Result<std::set<std::string>> names(bool of_parent = false);
    Result<uint64_t> size_of(uint64_t pack);
    // Makes a durable copy with the same holes, reads it back, and returns its size.
    // Errors: Corrupt (the source cannot be read), Cancelled, Limit, and those of this disk.
    Result<uint64_t> copy_from(Folder& source, uint64_t pack, const std::atomic<bool>& is_stopping);
    // Returns true if both folders have a file of the pack, and these are proved to be two files.
    bool has_own_file(uint64_t pack, Folder& other);
    void remove(uint64_t pack);
    void remove_unfinished();
    // Deletes the folder, unless it has packs.
    void dissolve();

    const std::string path;

private:
    struct File;
    using FilePtr = std::shared_ptr<File>;
    struct Copied {
        off_t offset;
        size_t bytes;
        uint32_t checksum;
    };

    Result<void> run(std::move_only_function<void()> work);
    Result<FilePtr> open(std::string name, int flags);
    Result<uint64_t> fill(const FilePtr& copy, Folder& source, uint64_t pack,
                          const std::atomic<bool>& is_stopping, std::vector<Copied>& pieces);
    Result<void> read_back(const std::vector<Copied>& pieces, const std::atomic<bool>& is_stopping);
    Result<int64_t> modified_at(uint64_t pack);
    std::string unfinished_path() const;
    void remove_file(std::string name);
    port::DiskGate* gate() const { return !home_ || device_ == home_->device_ ? gate_ : nullptr; }

    const Folder* const home_;
    port::DiskGate* const gate_;
    FilePtr directory_;
    std::atomic<uint64_t> device_{0};
    std::atomic<uint32_t> calls_{0};
    std::atomic<bool> is_stuck_{false};
    Workers threads_{32};
};

// Returns the number in the name of a pack's file, or 0 for any other name.
uint64_t pack_named(std::string_view name);

}  // namespace asterias::engine::packs
