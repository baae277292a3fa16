// tool/transfer/transfer.h: asterias import and asterias export, which move all keys between an RDB
// file and a cluster that serves. Both are clients of the Redis port. Each returns the exit code.
#pragma once

#include "client/access.h"
#include "proto/cli/command.h"

namespace asterias::app {

struct TransferOptions {
    AccessOptions access;
    std::string file;
    bool resume = false;
    bool replace = false;                   // import: keys that exist; export: the file
    bool strict = false;                    // import
    std::string field_deadlines = "redis";  // export: redis | valkey | drop
    double timeout_s = 60;
    bool json = false;
};
// Adds --timeout, and the options of the Redis port.
void add_link_options(cli::Command& command, TransferOptions& options);

// kCheckFailed: some keys were not imported. kRefused: the same with `strict`; nothing was written.
int run_import(const TransferOptions& options);
// kCheckFailed: some keys changed all the time while they were read.
int run_export(const TransferOptions& options);

}  // namespace asterias::app
