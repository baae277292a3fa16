// edge/webhdfs/tree.h: buckets and objects as the folders and files of one user.
// 1. A folder is a bucket, or exists while a key begins with its name and a slash. An empty folder
//    is an empty object of that name with the slash. An object hides a folder of its own name.
// 2. A file needs the right to its name, and a folder needs the right to all names in it.
// 3. Each change is one call of the store, except the removal of a bucket or of a huge folder.
// 4. Nothing is created beneath a file or over a folder, and a folder outlives its last entry.
//    The checks here explain a refusal, and the store repeats them atomically (file::Folders).
//    Other ports do not follow these rules.
// Reference: "The Hadoop FileSystem API Definition".
// Threading: one shard. Each task is awaited at once, so its references outlive it.
#pragma once

#include <map>

#include "edge/file/access.h"
#include "edge/file/files.h"
#include "edge/shared/gateway.h"
#include "edge/webhdfs/request.h"

namespace asterias::edge_webhdfs {

struct Status {
    std::string suffix{};  // the entry's name in a listing
    std::optional<file::Entry> file{};
};

struct Page {
    std::vector<Status> items{};  // sorted by name; not empty if more follow
    bool has_more = false;
};

struct Summary {
    uint64_t files = 0, folders = 0, bytes = 0;
};

class Tree {
public:
    enum class Use : uint8_t {
        List,
        Read,
        Write,
        Remove,
        RenameFrom,
        RenameTo,
        MakeBucket,
        RemoveBucket
    };
    enum class Extent : uint8_t { File, Folder };

    Tree(edge::Gateway& gateway, edge::User user, const port::PeerIdentity& peer)
        : gateway_(gateway),
          access_(std::move(user), peer, gateway.shard.clock().wall().millis() / 1000),
          peer_(peer) {}

    edge::Files& files() const { return edge::files_of(gateway_); }
    uint16_t application() const { return access_.user.application(); }
    // Reads the policy of the place's bucket. Call it before any other method gets the place.
    port::Task<Answered<>> consult(const HdfsPath& place);
    // Checks the user's right and the policy, and writes a denial to the audit log.
    Answered<> require(Use use, const HdfsPath& place, Extent extent) const;

    // Errors: NotFound, among others.
    port::Task<Answered<Status>> status(const HdfsPath& place);
    // Returns the next entries of a folder whose names follow `after`, or the file itself.
    port::Task<Answered<Page>> list(const HdfsPath& place, const std::string& after);
    // Counts the place itself and all that is beneath it.
    port::Task<Answered<Summary>> summarize(const HdfsPath& place);
    port::Task<Answered<>> make_folder(const HdfsPath& place);

    struct Creation {
        bool replaces = false, makes_parent = true;
    };
    // Checks that the user can create the file, and returns what its commit must check again.
    // Errors: Exists (a folder, or a file to keep), BeneathFile, NotFound (the parent).
    port::Task<Answered<file::Folders>> prepare_file(const HdfsPath& place, Creation creation);
    port::Task<Answered<>> remove(const HdfsPath& place, bool is_recursive);
    // `replaces` allows a file to take the place of a file, and a folder that of an empty folder.
    port::Task<Answered<>> rename(const HdfsPath& from, const HdfsPath& to, bool replaces);

private:
    bool may(Use use, const HdfsPath& place, Extent extent) const;
    // Returns the sentence of a Deny that applies, or an empty text.
    std::string denial(Use use, const HdfsPath& place, Extent extent) const;
    void record_refusal(const std::string& names) const;
    std::string marker_above(const HdfsPath& place) const;
    port::Task<Answered<bool>> is_folder(const HdfsPath& place);
    port::Task<Answered<>> expect_empty(const HdfsPath& place);
    port::Task<Answered<file::Folders>> expect_no_file_above(const HdfsPath& place);
    port::Task<Answered<file::Folders>> expect_room(const HdfsPath& place, bool replaces);
    port::Task<Answered<Page>> list_buckets(const std::string& after);
    port::Task<Answered<Page>> list_folder(const HdfsPath& place, const std::string& after);
    port::Task<Answered<>> add_folder(const HdfsPath& place, Summary& summary);
    port::Task<Answered<>> provide_bucket(const HdfsPath& place);
    port::Task<Answered<>> remove_folder(const HdfsPath& place, bool is_recursive);

    edge::Gateway& gateway_;
    const edge::Access access_;
    std::map<std::string, edge::BucketSettings> settings_;
    const port::PeerIdentity& peer_;
};

}  // namespace asterias::edge_webhdfs
