// tool/sql/program.h: the program of one copy, and the user with which it logs in to the cluster.
// Threading: one thread.
#pragma once

#include "tool/sql/names.h"
#include "tool/sql/site.h"

namespace asterias::sql {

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

}  // namespace asterias::sql
