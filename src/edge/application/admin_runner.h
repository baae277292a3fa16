// edge/application/admin_runner.h: runs commands with all rights, one after the other, for a
// coroutine.
// Errors: NotFound; Unavailable, if the same command may succeed later; Conflict for every other
// error reply; Timeout, if `deadline` has passed before the command began.
// Threading: the shard of the gateway, which may be destroyed while a command runs.
#pragma once

#include <string>
#include <vector>

#include "edge/shared/commands/span.h"
#include "port/task.h"
#include "proto/resp/request.h"

namespace asterias::edge_application {

using Words = std::vector<std::string>;

class AdminRunner {
public:
    // The audit log and the slow log show `user_name`.
    AdminRunner(edge::Gateway& gateway, std::string user_name);

    port::Task<Result<kv::Reply>> run(resp::Request command, uint16_t database = 0);
    // Sends a call of facet/file, which no policy of a bucket can deny. The reply may be a refusal.
    port::Task<Result<kv::Reply>> ask_files(kv::Command call);

    struct Size {
        uint64_t keys = 0, bytes = 0;
    };
    // Adds up the keys of a database in all keyspaces.
    port::Task<Result<Size>> size_of(uint16_t database);

    Instant deadline = Instant::max();

private:
    Result<edge::Gateway*> gateway() const;

    port::Shard& shard_;
    const edge::Weak<edge::Gateway> gateway_;
    const std::string user_name_;
};

}  // namespace asterias::edge_application
