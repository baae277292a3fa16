// core/store/cut.h: the steps by which a backup opens views of several groups at one moment
// (docs/internals/adr/0024-backups.md). Each step goes to all groups before the next one does. They
// need Level::Sections, and continue the numbers of ViewStep. Threading: values.
#pragma once

#include "core/store/items.h"

namespace asterias::kv {

// Each is answered with kNoView if the hold is not, or not any more, that of this view.
enum class CutStep : uint8_t {
    // value: the lease in milliseconds, as a decimal text. No transaction over groups begins here.
    // OK when none is left.
    Hold = 4,
    Freeze = 5,   // no write is evaluated either. Opens the view, and answers as ViewStep::Open
    Release = 6,  // ends the hold. OK if one leader has kept it until now
};

inline constexpr int64_t kHoldMillisMax = 4000;  // backup-hold-max

template <typename Step>
bool is_backup_step(const Command& command, Step step) {
    return command.op == Op::Backup && command.number == static_cast<int64_t>(step);
}

}  // namespace asterias::kv
