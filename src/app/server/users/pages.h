// app/server/users/pages.h: reads and writes the pages of users (core/users/pages.h) in the system
// group, and asks other nodes for them. Threading: shard 0. The references outlive the tasks.
#pragma once

#include "core/users/pages.h"
#include "service/cluster/access.h"

namespace asterias::app {

struct Fetched {
    users::Pages pages;
    // A page is missing, and the system group has not answered. If the group has answered without
    // a page, a later change has replaced that page, or a recovery has lost it.
    bool is_in_doubt = false;
};
// Fetches the pages that `held` lacks, from the system group or else from other nodes.
port::Task<Fetched> fetch_pages(node::ClusterAccess& access, const users::Paging& paging,
                                const users::Pages& held);
// Answers the call node::kUserPages.
Bytes answer_for_pages(const users::Pages& held, const Bytes& question);

// Stores the pages, and then the catalogue if its record still has `version`. Returns false if
// another change came first. With `may_use_reserve`, a full disk takes the change as it takes a
// deletion. Errors: Timeout (the outcome is unknown); Unavailable.
port::Task<Result<bool>> store_with_pages(node::ClusterAccess& access, int64_t version,
                                          const users::Written& written, bool may_use_reserve);
bool is_disk_full(const Error& error);

}  // namespace asterias::app
