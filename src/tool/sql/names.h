// tool/sql/names.h: keeps the user, the jobs, the queues and the files of a server apart from those
// that people have named. core/users/owners/sql.h explains the former user.
// Threading: one thread.
#pragma once

#include "tool/sql/site.h"

namespace asterias::sql {

std::string user_of(const std::string& server);
// Refuses a new server that would read, stop or delete what is not its own.
SqlOutcome<> expect_free_names(Site& site, const std::string& server);
// Refuses the new job `name` if a server would take it for a replica, and erase it with them.
Operation check_job_name;

// Applies a rule of ACL SETUSER to each user with which a replica may be logged in.
SqlOutcome<> extend_users(Site& site, const std::string& server, const std::string& rule);
// Lets the server's user write to the outboxes of its former user. Requires: new_login() has run.
SqlOutcome<> inherit_outboxes(Site& site, const std::string& server);
// Removes the former user, or only the server's rules if that user also has others.
// Requires: no replica logs in with it.
SqlOutcome<> retire_former_user(Site& site, const std::string& server);

}  // namespace asterias::sql
