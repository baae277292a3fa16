// core/catalogue/restore.h: the steps by which `asterias restore` fills a group. The leader decides
// them in log order, and the progress is part of the group's boundary.
//
// 1. From Begin to Finish or Cancel the group serves no client.
// 2. A Load takes effect only at the position that it names, and moves the position in the same
//    entry. So every step may be sent twice, and a later run continues where an earlier one ended.
// 3. A step with another label than that of Begin does nothing.
// 4. Keys get the revision of their Load, and collections get new ids.
// 5. The results of requests are replaced by those of the backup. The first Load deletes the old
//    ones, or a sealed Finish if the backup has nothing to load.
// 6. From a sealed Finish on, the group refuses the fencing tokens of earlier eras.
#pragma once

#include "core/catalogue/boundary.h"
#include "core/store/op.h"

namespace asterias::catalogue {

struct RestoreStep {
    enum class What : uint8_t {
        Look = 1,
        Begin = 2,  // the caller checks afterwards that the keyspace is empty
        Load = 3,
        Seal = 4,  // notes that all keyspaces of this restore are loaded
        Finish = 5,
        Cancel = 6,  // deletes what was loaded
    };
    What what = What::Look;
    std::string label;      // names the backup and its keyspace
    uint64_t position = 0;  // Load, Seal, Finish: the number of items that were loaded before
    // Load: see core/store/items.h. Finish: a token of the new era. Begin: kClears. Or it is empty.
    Bytes items{};
};
// Deletes the keys of a group that an earlier Begin has closed, unless a Load has taken effect.
inline constexpr std::string_view kClears = "clear";
inline constexpr size_t kLoadItemsMax = 8192, kLabelBytesMax = 128;

// The value of a kv::Command of Op::Restore.
Bytes encode(const RestoreStep& step);
// The `number` of a batch that may use the space which a full disk keeps for deletions.
inline constexpr int64_t kMayUseReserve = -1;
// As kv::Command::grows(), but false for the steps that load nothing: a restore that has filled the
// disk can still be cancelled. Of the orders of a boundary, Fill and Stage need space.
bool needs_space(const kv::Command& command);
// The reply is an error, or the state afterwards: [label, position, 1 if sealed].
Decided evaluate_restore(const Boundary& now, const Bytes& encoded, Place place,
                         const kv::Context& context);

// What a client's command is answered while the keyspace is restored. To commands on all keys a
// keyspace other than `default` looks empty, so that they keep working for the rest of the cluster.
kv::Reply while_restoring(const kv::Command& command);
inline constexpr std::string_view kRestoring =
    "LOADING nothing was done: this keyspace is being restored from a backup. If asterias restore "
    "was interrupted, run it again";

// The step of a restore that fills a keyspace of the mode `ap`. It goes to the ring
// (service/ap), while the steps of restore.h go to the keyspace's own group.

// This byte takes the place of RestoreStep::What, and is followed by the items.
inline constexpr char kRingLoad = 7;

inline bool is_ring_load(const kv::CommandView& command) {
    return command.op == kv::Op::Restore && command.values.size() == 1 &&
           command.values[0].view().starts_with(kRingLoad);
}

}  // namespace asterias::catalogue
