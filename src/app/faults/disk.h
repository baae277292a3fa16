// app/faults/disk.h: a disk that is slow or full.
//
// 1. On a slow disk, each sync of a file and each file that a volume stores takes longer.
// 2. A full disk reports no available space, so the node refuses writes as it does when it has
//    reached its reserve. No write fails, and no real space is taken.
//
// Threading: one shard.
#pragma once

#include <memory>

#include "app/faults/plan.h"
#include "port/disk.h"
#include "port/shard.h"

namespace asterias::faults {

// Wraps the disk of `shard`. The references outlive the result.
std::unique_ptr<port::Disk> make_faulty_disk(port::Shard& shard, const Plan& plan);

}  // namespace asterias::faults
