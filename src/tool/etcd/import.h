// tool/etcd/import.h: asterias import etcd://HOST:PORT, which copies the keys of an etcd.
#pragma once

#include "tool/transfer/transfer.h"

namespace asterias::app {

bool is_etcd_url(std::string_view text);
// `source` says how the etcd is entered. Returns the exit code.
int run_import_from_etcd(const TransferOptions& options, const AccessOptions& source, bool follows);

}  // namespace asterias::app
