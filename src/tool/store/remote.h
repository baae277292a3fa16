// tool/store/remote.h: the settings of a remote of rclone, and what they mean for backups.
// Threading: any thread. The functions with a timeout run rclone, and block.
#pragma once

#include "tool/store/ticket.h"

namespace asterias::app {

// Returns no settings if the remote does not exist. Errors: Io.
Result<Ticket::Settings> settings_of_remote(const std::string& name, Duration timeout);

bool is_s3(const Ticket::Settings& remote);
// On B2, rclone only hides a deleted file, which is still charged for. So files are deleted with
// the option hard_delete, unless the remote sets that option itself.
bool needs_hard_delete(const Ticket::Settings& remote);
bool needs_hard_delete(const std::string& name, Duration timeout);
// Whether B2 has refused a hard delete, because the key may only hide files, or the file is locked.
bool may_only_hide(const Error& error);

// Returns a warning if the credentials are temporary, or else an empty text. It has no secret.
std::string warning_of_expiry(const Ticket::Settings& remote);
// Returns a warning if `target` is in an S3 bucket that reports versioning, or else an empty text.
std::string warning_of_versions(const std::string& target, Duration timeout);

}  // namespace asterias::app
