#include "runtime/epoll/tls/pem_files.h"

#include <cerrno>
#include <cstring>
#include <fstream>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <unistd.h>

namespace asterias::runtime {

std::string last_tls_error(const char* otherwise) {
    const unsigned long code = ERR_peek_last_error();
    const char* reason = code ? ERR_reason_error_string(code) : nullptr;
    ERR_clear_error();
    return reason ? reason : otherwise;
}

Result<> PemLoader::load_certificate(const std::string& certificate, const std::string& key) const {
    // A key with a passphrase would ask for it on the terminal.
    SSL_CTX_set_default_passwd_cb(context, [](char*, int, int, void*) { return 0; });
    if (SSL_CTX_use_certificate_chain_file(context, certificate.c_str()) != 1)
        return refuse("cert", certificate, "certificate");
    const bool taken = SSL_CTX_use_PrivateKey_file(context, key.c_str(), SSL_FILETYPE_PEM) == 1;
    const bool is_foreign = ERR_GET_LIB(ERR_peek_last_error()) == ERR_LIB_X509;
    if (!taken && !is_foreign) return refuse("key", key, "key without a passphrase");
    if (taken && SSL_CTX_check_private_key(context) == 1) return {};
    ERR_clear_error();
    return fail(Errc::InvalidArgument,
                settings + "key " + key + " does not belong to " + settings + "cert");
}

Result<> PemLoader::load_authorities(const char* setting, const std::string& file) const {
    if (SSL_CTX_load_verify_file(context, file.c_str()) == 1) return {};
    return refuse(setting, file, "certificate");
}

std::unexpected<Error> PemLoader::refuse(const char* setting, const std::string& file,
                                         const char* content) const {
    ERR_clear_error();
    std::string why = ::access(file.c_str(), R_OK) == 0 ? " " + lacks + " " + content
                                                        : std::string(": ") + std::strerror(errno);
    if (std::ifstream(file).get() >= 0xFE) why += ". If it is UTF-16, save it as UTF-8";
    return fail(Errc::InvalidArgument, settings + setting + " " + file + why);
}

}  // namespace asterias::runtime
