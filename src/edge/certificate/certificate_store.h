// edge/certificate/certificate_store.h: the certificates and the ACME account as one shard has read
// them, and the stored form of their keys.
#pragma once

#include <map>
#include <set>

#include "facet/certificate/records.h"
#include "port/cipher.h"
#include "port/pki.h"
#include "port/shard.h"
#include "service/names/view.h"

namespace asterias::edge_certificate {

// Turns private keys into their stored form, and back. If the node has a master key, that key
// encrypts them, so that no log, engine or backup holds them in plain text.
// Threading: any thread.
struct Vault {
    const port::Pki& pki;
    const port::FileCipher* cipher;  // may be null

    certificate::Secret seal(std::string_view plain) const;
    // Errors: NotFound (this node lacks the master key), Corrupt.
    Result<std::string> open(const certificate::Secret& secret) const;
    bool has_key_of(const certificate::Secret& secret) const;

    // Checks a chain and its key, and returns their record. Errors: InvalidArgument.
    Result<certificate::Issued> admit(const std::string& chain, const std::string& key) const;
};

}  // namespace asterias::edge_certificate

// The certificates and the ACME account, as one shard has read them from the node's copy of the
// names.
// 1. A host gets a certificate that names it, else one whose wildcard covers its first label, else
//    the one named "default". Among several, the one that expires last is chosen.
// 2. A certificate that is not valid now is chosen only if no valid one has the host.
// 3. A key is decrypted and parsed at its first handshake, so many certificates delay no start.
// Threading: one shard. A handshake may keep the cache after the gateway is gone.

namespace asterias::edge {
class Gateway;
}

namespace asterias::edge_certificate {

class CertificateCache final : public port::CertificateChooser {
public:
    struct Held {
        std::shared_ptr<const std::string> text;  // the stored form of `record`
        certificate::Certificate record;
        std::shared_ptr<const port::ServerCertificate> loaded{};
    };
    using All = std::map<std::string, Held, std::less<>>;  // by name

    // The references outlive every call.
    CertificateCache(const names::View& view, const port::Clock& clock, Vault vault)
        : view_(view), clock_(clock), vault_(vault) {}

    bool has_certificates() override;
    std::shared_ptr<const port::ServerCertificate> choose(std::string_view name) override;
    // Returns the response to http-01, if `token` is well-formed and ACME manages `host`.
    std::optional<std::string> answer_challenge(std::string_view host, std::string_view token);

    // Reads what has changed in the copy. The next two return the state of the last call.
    void refresh();
    const All& all() const { return all_; }
    const std::optional<certificate::Account>& account() const { return account_; }
    const Vault& vault() const { return vault_; }

private:
    using Index = std::set<std::pair<std::string, std::string>>;  // a host, and a name in `all_`

    void take(const names::Directory::Rules& rules);
    void index(const All::value_type& entry, bool is_added);
    std::shared_ptr<const port::ServerCertificate> choose_for(const std::string& host,
                                                              bool must_be_valid);
    bool load(Held& held) const;

    const names::View& view_;
    const port::Clock& clock_;
    const Vault vault_;
    uint64_t version_ = 0;
    All all_;
    Index served_, ordered_;  // the default certificate is served under the empty host
    std::optional<certificate::Account> account_;
};

// Returns null if the node has no names or no cryptography.
std::shared_ptr<CertificateCache> make_certificate_cache(edge::Gateway& gateway);

}  // namespace asterias::edge_certificate
