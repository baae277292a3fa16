#include "client/login.h"

#include <csignal>
#include <cstdlib>
#include <mutex>

#include "client/console/secret.h"

namespace asterias::app {
namespace {

struct Login {
    std::mutex mutex;
    const AccessOptions* options = nullptr;
    std::optional<Result<Access>> access;
    bool asked = false;
};

Login& the_login() {
    static Login kept;
    return kept;
}

Result<std::shared_ptr<tls::ClientContext>> context_of(const AccessOptions& o,
                                                       const std::string& flags) {
    if (o.tls_cert.empty() != o.tls_key.empty())
        return fail(Errc::InvalidArgument,
                    flags + "tls-cert and " + flags + "tls-key must be used together");
    if (!o.tls && !o.tls_no_verify && o.tls_ca.empty() && o.tls_name.empty() && o.tls_cert.empty())
        return nullptr;
    // OpenSSL writes without MSG_NOSIGNAL.
    std::signal(SIGPIPE, SIG_IGN);
    return tls::ClientContext::make({.verify = !o.tls_no_verify,
                                     .ca_file = o.tls_ca,
                                     .name = o.tls_name,
                                     .cert_file = o.tls_cert,
                                     .key_file = o.tls_key});
}

Result<Access> kept_access(bool needs_password) {
    Login& kept = the_login();
    const std::lock_guard lock(kept.mutex);
    if (!kept.access) kept.access = access_of(kept.options ? *kept.options : AccessOptions(), {});
    Result<Access>& access = *kept.access;
    if (needs_password && access && access->password.empty() && !std::exchange(kept.asked, true))
        access->password = ask_secret("Password of " + access->user).value_or("");
    return access;
}

}  // namespace

Result<Access> access_of(const AccessOptions& options, const LoginNames& names) {
    Access access{.user = options.user};
    access.tls = TRY(context_of(options, names.flags));
    if (!options.password_file.empty()) {
        auto password = secret_in(options.password_file);
        if (!password)
            return fail(Errc::InvalidArgument,
                        names.flags + "password-file " + password.error().context);
        access.password = std::move(*password);
    } else if (const char* password = ::getenv(names.variable)) {
        access.password = password;
    }
    return access;
}

void choose_login(const AccessOptions& options) { the_login().options = &options; }
Result<Access> login() { return kept_access(false); }
Result<Access> login_with_password() { return kept_access(true); }

}  // namespace asterias::app
