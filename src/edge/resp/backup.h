// edge/resp/backup.h: ASTERIAS.BACKUP and ASTERIAS.RESTORE, which the commands `asterias backup`
// and `asterias restore` send (docs/internals/formats/backup.md). Pure.
#pragma once

#include "edge/resp/span.h"

namespace asterias::edge_resp {

std::variant<SpanAsked, Refused> translate_backup(const resp::CommandSpec& spec,
                                                  const resp::Request& request);

}  // namespace asterias::edge_resp
