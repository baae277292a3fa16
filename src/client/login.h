// client/login.h: the user, password and TLS with which this run of the program asks nodes, on both
// ports. A run has one login, so it is kept here, and commands need not pass it to their requests.
// Threading: any thread.
#pragma once

#include <string>

#include "base/result.h"
#include "client/access.h"

namespace asterias::app {

// The file in which the command line keeps the addresses, the authority and the user of one
// cluster. It has lines `NAME = VALUE`, and then the authority as PEM. So one file can be copied to
// another machine, and is itself a file of authorities for OpenSSL. Threading: any thread.

struct Profile {
    std::string nodes;  // as --node
    std::string user = "default", password{};
    bool tls = false;
    std::string authority{};  // PEM; if empty, those of the system count
    std::string tls_name{}, tls_cert{}, tls_key{};
    bool operator==(const Profile&) const = default;
};

// `given` (the option --profile), or else ASTERIAS_PROFILE, or else asterias/profile in
// XDG_CONFIG_HOME or ~/.config. Empty if there is no home, or for "none".
std::string profile_path(const std::string& given);

std::string text_of(const Profile& profile);
// Errors: InvalidArgument, with the number of the line but not its content.
Result<Profile> parse_profile(std::string_view text);

// Errors: NotFound; InvalidArgument, also if other users may read the password in it.
Result<Profile> read_profile(const std::string& path);
// Errors: Io, InvalidArgument (`path` is empty).
Result<void> write_profile(const std::string& path, const Profile& profile);
// For a command that makes a profile. Errors: AlreadyExists, InvalidArgument; with the way out.
Result<void> expect_no_profile(const std::string& path);

// The options that the command line has set. They outlive the command.
void choose_login(const AccessOptions& options);
// Before the first login(): decides whether the profile applies, and returns `named`, or else the
// nodes of the profile, or else nothing. The profile applies if it is named itself, if no node is
// named, or if it lists the named node. One with an authority also applies to any other node beyond
// loopback, because only a node of that authority can receive its password. Options override its
// values one by one. Errors: InvalidArgument.
Result<std::string> nodes_to_ask(const std::string& named);
// Reads their files at the first call. Errors: InvalidArgument.
Result<Access> login();
// The same; if there is no password, it is asked for on the terminal, once. It may stay empty.
Result<Access> login_with_password();

// For the commands that make a profile.
void allow_new_profile();  // before nodes_to_ask(): a file that is named need not exist
std::string login_profile_path();
bool uses_profile();
// What this run logs in with. Errors: InvalidArgument.
Result<Profile> profile_of_login(const std::string& nodes);
// From now on, whatever the options say. Requires: the profile is stored at login_profile_path().
void log_in_with_profile(const Profile& profile);

// For the rest of this run, also in connections that are made with an earlier login(), accepts
// nodes of these authorities (PEM). Requires: login() has TLS.
void trust_authority(const std::string& certificates);

// Changes the user of later connections. Requires: login() has succeeded.
void log_in_as(const std::string& user, const std::string& password);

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
