// app/server/users/files.h: the slow parts of a change of users: passwords, and the files that a
// node reads and writes for it. Threading: these functions block, so they are not for a shard.
#pragma once

#include <atomic>
#include <optional>

#include "core/users/change.h"
#include "core/users/pages.h"
#include "edge/shared/users/account.h"

namespace asterias::app {

// Replaces >password by #hash, and <password by !hash. A password that the user has in `known`
// keeps its hash, and gets SCRAM credentials.
// Errors: InvalidArgument, Limit; Closed if `stops` becomes true.
Result<users::Change> with_hashes(users::Change change, const edge::Directory& known,
                                  const std::atomic<bool>& stops);

// Errors of these two: InvalidArgument.
Result<users::Change> read_acl_file(const std::string& path);
Result<void> write_acl_file(const std::string& path, const users::Table& table);

// These two keep a node's own copy of the pages of users, in its data directory. With that copy,
// clients can log in after a restart, even if no other node is up. A damaged page is left out.
users::Pages read_page_files(const std::string& directory);
// Errors: InvalidArgument.
Result<void> write_page_files(const std::string& directory, const users::Pages& pages);

// The request of `asterias user reset` in a data directory, which is removed.
std::optional<Result<users::Change>> take_reset_request(const std::string& directory);
// `error` is empty if the change was made.
Result<void> answer_reset_request(const std::string& directory, const std::string& error);

}  // namespace asterias::app
