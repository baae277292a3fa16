// tool/zookeeper/import.h: asterias import zookeeper://HOST:PORT, which copies a tree of znodes.
#pragma once

#include "tool/transfer/transfer.h"

namespace asterias::app {

bool is_zookeeper_url(std::string_view text);
// Returns the exit code.
int run_import_from_zookeeper(const TransferOptions& options, const AccessOptions& source,
                              bool follows, bool compares);

}  // namespace asterias::app
