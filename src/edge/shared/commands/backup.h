// edge/shared/commands/backup.h: ASTERIAS.BACKUP and ASTERIAS.RESTORE, which the commands `asterias
// backup` and `asterias restore` send (docs/internals/formats/backup.md). Pure.
#pragma once

#include "edge/shared/commands/span.h"

namespace asterias::edge {

std::variant<SpanAsked, Refused> translate_backup(const resp::CommandSpec& spec,
                                                  const resp::Request& request);

}  // namespace asterias::edge
