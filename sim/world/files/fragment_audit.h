// sim/world/files/fragment_audit.h: looks at the simulated disks for `world trial=fragments`.
// 1. Each fragment that a committed stripe names is on a disk, so none was acknowledged before it
//    was stored, and none was freed too early.
// 2. One disk of the first node is wiped now and then. In the end, its fragments are back.
//    Once the node has seen the empty disk, the cluster never claims all its promised failures
//    while such a fragment is missing.
// 3. The first two nodes swap a disk now and then, and write no fragment to the other one's.
// 4. When all files are deleted, no fragment is left, and none stays set aside.
#pragma once

#include "service/fragment/names.h"
#include "sim/world/cluster.h"

namespace asterias::sim {

inline constexpr const char* kSimDisks = "disk-a,disk-b";

// The coroutines run on a node and end with its process. This object and `node` outlive them.
class FragmentAudit {
public:
    FragmentAudit(Cluster& cluster, std::function<void(std::string)> breach)
        : cluster_(cluster), breach_(std::move(breach)) {}

    // Checks the stripes of one group.
    port::Task<> check(node::Node& node, size_t number);
    // Sets `is_whole` if all stripes have all fragments, and the codes of their buckets.
    static port::Task<> await_repairs(node::Node& node, bool& is_whole);
    static port::Task<> set_disks(node::Node& node, const char* disks);
    void wipe_disk();
    // Swaps the disks, or swaps them back.
    void swap_disks();
    bool are_swapped() const { return are_swapped_; }
    // Returns the path of any fragment on that machine, or an empty text.
    std::string any_fragment_on(uint32_t machine) const;

private:
    bool is_stored(const std::string& path, const fragment::Name& name) const;
    bool has_seen_wipe() const;

    Cluster& cluster_;
    const std::function<void(std::string)> breach_;
    std::set<std::string> wiped_;  // paths without their disk
    uint64_t disk_events_ = 0;
    bool are_swapped_ = false;
};

}  // namespace asterias::sim
