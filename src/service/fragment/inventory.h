// service/fragment/inventory.h: what a node remembers of its disks, in its data directory
// (docs/internals/formats/files.md), and which disks it accepts. Threading: pure functions.
#pragma once

#include "port/volume.h"
#include "service/fragment/names.h"

namespace asterias::fragment {

// An operator creates this file in a directory that the node is to use although it refuses it.
inline constexpr std::string_view kAdoptionFile = "asterias-adopt";

struct DiskRecord {
    std::string path{};  // as in the file `disks`
    Bytes mark{};        // empty until the disk is first used
    std::string mount{};
    std::vector<std::string> foreign{};  // the folders of other nodes that it had beside ours
    // Both only grow, so lower ones on the disk show that it is an older copy, or was cleaned up.
    uint64_t stamp = 0, folders = 0;
    bool is_drained = false;  // it has only fragments that are set aside
    uint64_t damage = 0,
             damaged_at = 0;  // the number of damaged fragments, and the last one's time
    WIRE_FIELDS(path, mark, mount, foreign, stamp, folders, is_drained, damage, damaged_at)
};

// Times are seconds since 1970.
struct Inventory {
    std::vector<DiskRecord> disks{};
    bool has_loss = false;  // fragments may be missing, and no count has found all of them since
    uint64_t era = 0;
    uint64_t counted_at = 0;
    Cursor cursor{};  // of the rebuild, so that another mender can resume it
    WIRE_FIELDS(disks, has_loss, era, counted_at, cursor)
};

Bytes seal(const Inventory& inventory);
std::optional<Inventory> inventory_in(const Bytes& stored);

// Returns why the node does not begin to use a directory that lacks its mark, if there is a reason.
// `foreign` are the folders of other nodes in that directory.
std::optional<std::string> refusal_of(const port::Mount& mount,
                                      const std::vector<std::string>& foreign,
                                      const DiskRecord& record);

}  // namespace asterias::fragment
