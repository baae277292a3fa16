// tool/sql/program.h: the program of one copy, and the user with which it logs in to the cluster.
// Threading: one thread.
#pragma once

#include "port/launcher.h"
#include "tool/sql/site.h"

namespace asterias::sql {

// Keeps the user, the jobs, the queues and the files of a server apart from those that people have
// named. core/users/owners/sql.h explains the former user. Threading: one thread.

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

struct Login {
    std::string password;  // empty in a cluster without users
    std::string document;  // for the keeper
};

// The rules that take all other keys away from that user.
std::vector<std::string> own_keys_of(const std::string& server);
// Applies rules of ACL SETUSER, if this command has logged in with a password.
SqlOutcome<> set_rules(Site& site, const std::string& server,
                       const std::vector<std::string>& rules);
// Makes the user, or gives it one more password.
SqlOutcome<Login> new_login(Site& site, const std::string& server);

job::Spec program_of(const Server& server, const Login& login, uint64_t node);
// The last lines that a program has printed.
SqlOutcome<std::string> output_of(Site& site, const std::string& program);
// Fails with the output of a program that will not start.
SqlOutcome<> expect_running(Site& site, const std::string& server);

// The keeper with which a node starts a replica. Threading: a pure function.

// A job stores the keeper of the version that created it. Keepers before 0.5.0 can lose commits
// and slots, so this gives such a job the present keeper. It leaves all other jobs as they are.
void replace_early_keeper(port::Launch& launch);

}  // namespace asterias::sql
