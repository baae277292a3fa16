// core/catalogue/ring_load.h: the step of a restore that fills a keyspace of the mode `ap`. It goes
// to the ring (service/ap/backup.h), while the steps of restore.h go to the keyspace's own group.
#pragma once

#include "core/store/op.h"

namespace asterias::catalogue {

// This byte takes the place of RestoreStep::What, and is followed by the items.
inline constexpr char kRingLoad = 7;

inline bool is_ring_load(const kv::CommandView& command) {
    return command.op == kv::Op::Restore && command.values.size() == 1 &&
           command.values[0].view().starts_with(kRingLoad);
}

}  // namespace asterias::catalogue
