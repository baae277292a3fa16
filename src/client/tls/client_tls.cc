#include "client/tls/client_tls.h"

#include <cerrno>
#include <cstring>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>
#include <unistd.h>

#include "base/check.h"

namespace asterias::tls {
namespace {

// The newest word of OpenSSL, without codes; the rest is forgotten.
std::string last_words(const char* otherwise) {
    const unsigned long code = ERR_peek_last_error();
    const char* reason = code ? ERR_reason_error_string(code) : nullptr;
    ERR_clear_error();
    return reason ? reason : otherwise;
}

// What is wrong with a file that OpenSSL did not take, in words that it has none for.
std::unexpected<Error> refuse(const std::string& setting, const std::string& file,
                              const char* lacks) {
    ERR_clear_error();
    const std::string why =
        ::access(file.c_str(), R_OK) == 0 ? lacks : std::string(": ") + std::strerror(errno);
    return fail(Errc::InvalidArgument, setting + " " + file + why);
}

// Of a key that was not taken: it can be read, and is another certificate's.
bool is_foreign_key() { return ERR_GET_LIB(ERR_peek_last_error()) == ERR_LIB_X509; }

// A key with a passphrase would ask for it on the terminal.
int no_passphrase(char*, int, int, void*) { return 0; }

}  // namespace

ClientContext::ClientContext(ClientOptions options)
    : options_(std::move(options)), context_(SSL_CTX_new(TLS_client_method()), SSL_CTX_free) {
    CHECK(context_, "there is memory for a TLS context");
}

Result<std::shared_ptr<ClientContext>> ClientContext::make(const ClientOptions& options) {
    ERR_clear_error();
    std::shared_ptr<ClientContext> made(new ClientContext(options));
    SSL_CTX* c = made->context_.get();
    SSL_CTX_set_min_proto_version(c, TLS1_2_VERSION);
    SSL_CTX_set_mode(c, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_CTX_set_default_passwd_cb(c, no_passphrase);
    if (options.verify) {
        SSL_CTX_set_verify(c, SSL_VERIFY_PEER, nullptr);
        if (options.ca_file.empty())
            SSL_CTX_set_default_verify_paths(c);
        else if (SSL_CTX_load_verify_file(c, options.ca_file.c_str()) != 1)
            return refuse("--tls-ca", options.ca_file, " contains no certificate");
    }
    if (options.cert_file.empty()) return made;
    if (SSL_CTX_use_certificate_chain_file(c, options.cert_file.c_str()) != 1)
        return refuse("--tls-cert", options.cert_file, " contains no certificate");
    const bool taken =
        SSL_CTX_use_PrivateKey_file(c, options.key_file.c_str(), SSL_FILETYPE_PEM) == 1;
    if (!taken && !is_foreign_key())
        return refuse("--tls-key", options.key_file, " contains no key without a passphrase");
    if (!taken || SSL_CTX_check_private_key(c) != 1)
        return refuse("--tls-key", options.key_file, " does not belong to --tls-cert");
    return made;
}

ClientStream::ClientStream(std::shared_ptr<ClientContext> context, ssl_st* ssl)
    : context_(std::move(context)), ssl_(ssl, SSL_free) {}

Result<ClientStream> ClientStream::connect(std::shared_ptr<ClientContext> context, int fd,
                                           const std::string& host) {
    ERR_clear_error();
    SSL* ssl = SSL_new(context->context_.get());
    CHECK(ssl, "there is memory for a TLS session");
    const ClientOptions& options = context->options_;
    ClientStream stream(std::move(context), ssl);
    SSL_set_fd(ssl, fd);
    if (!options.name.empty()) {
        SSL_set_tlsext_host_name(ssl, options.name.c_str());
        SSL_set1_host(ssl, options.name.c_str());
    } else if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host.c_str()) != 1) {
        SSL_set1_host(ssl, host.c_str());
    }
    if (SSL_connect(ssl) == 1) return stream;
    const long verdict = SSL_get_verify_result(ssl);
    const bool stranger = verdict == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY ||
                          verdict == X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE ||
                          verdict == X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN ||
                          verdict == X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT;
    const std::string why =
        options.verify && verdict != X509_V_OK
            ? std::string("the certificate of the node was refused: ") +
                  X509_verify_cert_error_string(verdict) +
                  (stranger && options.ca_file.empty()
                       ? ". Give the certificate of its authority with --tls-ca FILE"
                       : "")
            : last_words("the handshake failed. Check that the port uses TLS");
    ERR_clear_error();
    return fail(Errc::Unavailable, "TLS: " + why);
}

ssize_t ClientStream::failed(int result, int would_block) {
    const int error = SSL_get_error(ssl_.get(), result);
    trouble_ = last_words("the connection was lost");
    if (error == SSL_ERROR_ZERO_RETURN) return 0;
    errno = error == would_block ? EAGAIN : EPROTO;
    return -1;
}

ssize_t ClientStream::receive(void* to, size_t room) {
    const int n = SSL_read(ssl_.get(), to, static_cast<int>(room));
    return n > 0 ? n : failed(n, SSL_ERROR_WANT_READ);
}

ssize_t ClientStream::send(std::string_view from) {
    const int n = SSL_write(ssl_.get(), from.data(), static_cast<int>(from.size()));
    return n > 0 ? n : failed(n, SSL_ERROR_WANT_WRITE);
}

bool ClientStream::pending() const { return SSL_pending(ssl_.get()) > 0; }

}  // namespace asterias::tls
