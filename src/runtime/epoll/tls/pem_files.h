// runtime/epoll/tls/pem_files.h: loads PEM files into a context of OpenSSL, for nodes and clients.
// Errors: InvalidArgument, with the setting, the file and what is wrong with the file.
// Threading: any thread; OpenSSL keeps its errors for each thread.
#pragma once

#include <string>

#include "base/result.h"

struct ssl_ctx_st;  // of OpenSSL

namespace asterias::runtime {

// The reason of OpenSSL's newest error, or `otherwise`. All its errors are cleared.
std::string last_tls_error(const char* otherwise);

struct PemLoader {
    ssl_ctx_st* context;
    std::string settings;  // what the names of the settings begin with: "tls-" or "--tls-"
    std::string lacks;     // the verb for a file without the expected content: "holds no"

    Result<> load_certificate(const std::string& certificate, const std::string& key) const;
    // `setting` is the end of the setting's name.
    Result<> load_authorities(const char* setting, const std::string& file) const;
    // The error for a file that cannot be read, or that lacks `content`.
    std::unexpected<Error> refuse(const char* setting, const std::string& file,
                                  const char* content) const;
};

}  // namespace asterias::runtime
