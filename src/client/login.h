// client/login.h: the user, password and TLS with which this run of the program asks nodes, on both
// ports. A run has one login, so it is kept here, and commands need not pass it to their requests.
// Threading: any thread.
#pragma once

#include "client/access.h"

namespace asterias::app {

// The options that the command line has set. They outlive the command.
void choose_login(const AccessOptions& options);
// Reads their files at the first call. Errors: InvalidArgument.
Result<Access> login();
// The same; if there is no password, it is asked for on the terminal, once. It may stay empty.
Result<Access> login_with_password();

// For another server than the cluster: what its options begin with, and where its password is.
struct LoginNames {
    std::string flags = "--";
    const char* variable = "ASTERIAS_PASSWORD";
};
// Reads the files. Errors: InvalidArgument.
Result<Access> access_of(const AccessOptions& options, const LoginNames& names);

inline constexpr const char* kPasswordWays =
    "the node requires a password. Use --user NAME, and set ASTERIAS_PASSWORD in the environment "
    "or use --password-file FILE";

}  // namespace asterias::app
