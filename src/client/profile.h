// client/profile.h: the file in which the command line keeps the addresses, the authority and the
// user of one cluster. It has lines `NAME = VALUE`, and then the authority as PEM. So one file can
// be copied to another machine, and is itself a file of authorities for OpenSSL.
// Threading: any thread.
#pragma once

#include <string>

#include "base/result.h"

namespace asterias::app {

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
// Whether the option or the variable names a file.
bool is_profile_named(const std::string& given);

std::string text_of(const Profile& profile);
// Errors: InvalidArgument, with the number of the line but not its content.
Result<Profile> parse_profile(std::string_view text);

// Errors: NotFound; InvalidArgument, also if other users may read the password in it.
Result<Profile> read_profile(const std::string& path);
// Errors: Io, InvalidArgument (`path` is empty).
Result<void> write_profile(const std::string& path, const Profile& profile);
// For a command that makes a profile. Errors: AlreadyExists, InvalidArgument; with the way out.
Result<void> expect_no_profile(const std::string& path);

}  // namespace asterias::app
