// edge/webhdfs/tree.h: buckets and objects as the folders and files of one user.
// 1. A folder is a bucket, or exists while a key begins with its name and a slash. An empty folder
//    is an empty object of that name with the slash. An object hides a folder of its own name.
// 2. A file needs the right to its name, and a folder needs the right to all names in it.
// 3. A rename is atomic, and so is the check that its target is absent. A recursive removal is not.
// 4. Nothing is created beneath a file. That check is not atomic, and other ports skip it.
// Threading: one shard. Each task is awaited at once, so its references outlive it.
#pragma once

#include "edge/file/files.h"
#include "edge/shared/gateway.h"
#include "edge/webhdfs/limits.def"
#include "edge/webhdfs/request.h"

namespace asterias::edge_webhdfs {

struct Status {
    std::string suffix{};  // the entry's name in a listing
    std::optional<file::Entry> file{};
};

class Tree {
public:
    enum class Use : uint8_t { List, Read, Write, Remove, Rename, MakeBucket, RemoveBucket };
    enum class Extent : uint8_t { File, Folder };

    Tree(edge::Gateway& gateway, edge::User user, const port::PeerIdentity& peer)
        : gateway_(gateway), user_(std::move(user)), peer_(peer) {}

    edge::Files& files() const { return edge::files_of(gateway_); }
    // Checks the user's right, and writes a denial to the audit log.
    Answered<> require(Use use, const Place& place, Extent extent) const;

    // Errors: NotFound, among others.
    port::Task<Answered<Status>> status(const Place& place);
    // Calls `take` for each file and folder in a folder, or for the file itself.
    port::Task<Answered<>> list(const Place& place, std::function<void(const Status&)> take);
    port::Task<Answered<>> make_folder(const Place& place);
    // Checks that a file can be created. Errors: Exists (a folder, or a file to keep), BeneathFile.
    port::Task<Answered<>> expect_room(const Place& place, bool replaces);
    port::Task<Answered<>> remove(const Place& place, bool is_recursive);
    // `replaces` allows a file to take the place of another one.
    port::Task<Answered<>> rename(const Place& from, const Place& to, bool replaces);

private:
    bool may(Use use, const Place& place, Extent extent) const;
    port::Task<Answered<bool>> is_folder(const Place& place);
    port::Task<Answered<>> expect_no_file_above(const Place& place);
    port::Task<Answered<>> list_buckets(const std::function<void(const Status&)>& take);
    port::Task<Answered<>> remove_folder(const Place& place, bool is_recursive);

    edge::Gateway& gateway_;
    const edge::User user_;
    const port::PeerIdentity& peer_;
};

}  // namespace asterias::edge_webhdfs
