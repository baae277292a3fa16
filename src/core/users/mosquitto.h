// core/users/mosquitto.h: translates Mosquitto's password file and ACL file into an ACL file of
// ours. The `pattern` lines become the role `mosquitto`, which each of the users gets.
// Threading: pure functions. Reference: mosquitto.conf(5), under acl_file and password_file.
#pragma once

#include <functional>

#include "core/users/users.h"

namespace asterias::users {

struct Translation {
    std::string text;                   // for parse_acl_file()
    std::vector<std::string> left_out;  // one sentence each, without a password
};

// Without an ACL file, the users may use all topics. `hash_of` is called for a password in plain
// text. Errors: InvalidArgument, with the number of the line; those of `hash_of`.
Result<Translation> from_mosquitto(
    std::string_view passwords, std::optional<std::string_view> acl,
    const std::function<Result<std::string>(std::string_view password)>& hash_of);

}  // namespace asterias::users
