// app/admin/secure_options.h: the options shared by `asterias init --secure` and `asterias secure`.
// Errors: InvalidArgument. Threading: any thread.
#pragma once

#include <string>

#include "runtime/epoll/tls/certificates.h"

namespace asterias::app {

inline constexpr const char* kUsualTokenLifetime = "24h";
inline constexpr const char* kFirstAdministrator = "admin";
inline constexpr const char* kCaCertHelp =
    "Certificate of your own certificate authority (CA), with its chain up to the root (PEM "
    "file); by default, a new CA is created";
inline constexpr const char* kCaKeyHelp =
    "Private key for --ca-cert (PEM file); every node stores it, so use an intermediate CA";

struct NewPassword {
    std::string text, hash;
};
NewPassword draw_password();

Result<Duration> token_lifetime(const std::string& text);
// Reads and checks the files of --ca-cert and --ca-key. Returns empty texts if neither is given.
Result<runtime::Credentials> authority_in_files(const std::string& certificate,
                                                const std::string& key);

}  // namespace asterias::app
