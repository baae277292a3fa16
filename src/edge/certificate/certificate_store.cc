#include "edge/certificate/certificate_store.h"

#include "base/ascii.h"
#include "edge/shared/gateway.h"
#include "proto/acme/objects.h"

namespace asterias::edge_certificate {
namespace {

constexpr std::string_view kPurpose = "proxy certificate";

std::optional<port::MasterKey> master_key_of(const port::FileCipher* cipher,
                                             const certificate::Secret& secret) {
    if (!cipher) return std::nullopt;
    for (port::MasterKey& key : cipher->master_keys())
        if (key.id == secret.master_key) return std::move(key);
    return std::nullopt;
}

std::string normal_host(std::string_view host) {
    if (host.ends_with('.')) host.remove_suffix(1);
    return lower_case(host);
}

}  // namespace

certificate::Secret Vault::seal(std::string_view plain) const {
    const port::MasterKeys keys = cipher ? cipher->master_keys() : port::MasterKeys();
    if (keys.empty()) return {.text = std::string(plain)};
    BytesBuilder box;
    cipher->seal(cipher->derive(keys.front().secret, kPurpose), kPurpose, plain, box);
    return {keys.front().id, std::string(box.view())};
}

bool Vault::has_key_of(const certificate::Secret& secret) const {
    return secret.master_key.empty() || master_key_of(cipher, secret);
}

Result<std::string> Vault::open(const certificate::Secret& secret) const {
    if (secret.master_key.empty()) return secret.text;
    if (secret.master_key == certificate::kLeftOut)
        return fail(
            Errc::NotFound,
            "the restored backup lacked the private key; run asterias certificate acme set");
    const auto key = master_key_of(cipher, secret);
    if (!key)
        return fail(Errc::NotFound, "the master key " + secret.master_key +
                                        " is missing in the master-key-file of the node");
    BytesBuilder plain;
    if (!cipher->open(cipher->derive(key->secret, kPurpose), kPurpose, secret.text, plain))
        return fail(Errc::Corrupt, "a stored private key cannot be decrypted");
    return std::string(plain.view());
}

Result<certificate::Issued> Vault::admit(const std::string& chain, const std::string& key) const {
    if (std::max(chain.size(), key.size()) > certificate::kFileBytesMax)
        return fail(Errc::InvalidArgument,
                    "a chain or key is larger than 256 KiB (certificate-file-bytes-max)");
    const port::Pki::Inspected found = TRY(pki.inspect(chain, key));
    certificate::Issued issued{.chain = found.chain,
                               .key = seal(found.key),
                               .issuer = found.issuer,
                               .serial = found.serial,
                               .not_before_ms = found.not_before.millis(),
                               .not_after_ms = found.not_after.millis()};
    for (const std::string& host : found.hosts)
        if (std::string lower = lower_case(host); certificate::is_host(lower))
            issued.hosts.push_back(std::move(lower));
    return issued;
}

void CertificateCache::refresh() {
    view_.read([this](const names::Copy& copy) {
        const uint64_t version = copy.directory.rules_version();
        if (std::exchange(version_, version) != version) take(copy.directory.rules());
    });
}

// Both maps are sorted by name, so one pass finds the differences.
void CertificateCache::take(const names::Directory::Rules& rules) {
    using certificate::kPrefix;
    auto own = all_.begin();
    const auto drop = [&] {
        index(*own, false);
        own = all_.erase(own);
    };
    for (auto at = rules.lower_bound(kPrefix); at != rules.end() && at->first.starts_with(kPrefix);
         ++at) {
        const std::string_view name = std::string_view(at->first).substr(kPrefix.size());
        const auto& text = at->second.text;
        while (own != all_.end() && own->first <= name && own->second.text != text)
            drop();
        if (own != all_.end() && own->first == name)
            ++own;
        else if (auto record = members::decode<certificate::Certificate>(Bytes::copy(*text)))
            index(*all_.emplace_hint(own, name, Held{text, std::move(*record)}), true);
    }
    while (own != all_.end())
        drop();
    account_.reset();
    if (const auto found = rules.find(certificate::kAccountKey); found != rules.end())
        account_ = members::decode<certificate::Account>(Bytes::copy(*found->second.text));
}

void CertificateCache::index(const All::value_type& entry, bool is_added) {
    const auto note = [&](Index& to, const std::string& host) {
        if (is_added)
            to.emplace(host, entry.first);
        else
            to.erase({host, entry.first});
    };
    const certificate::Certificate& record = entry.second.record;
    if (record.renewal)
        for (const std::string& host : record.renewal->hosts)
            note(ordered_, host);
    if (!record.issued) return;
    for (const std::string& host : record.issued->hosts)
        note(served_, host);
    if (entry.first == certificate::kDefaultName) note(served_, "");
}

bool CertificateCache::has_certificates() {
    refresh();
    return !served_.empty();
}

std::shared_ptr<const port::ServerCertificate> CertificateCache::choose(std::string_view name) {
    if (!has_certificates()) return nullptr;
    const std::string host = normal_host(name);
    const std::string wildcard = "*" + host.substr(std::min(host.find('.'), host.size()));
    for (const bool must_be_valid : {true, false}) {
        if (auto exact = choose_for(host, must_be_valid)) return exact;
        if (auto covering = choose_for(wildcard, must_be_valid)) return covering;
    }
    return choose_for("", false);
}

std::shared_ptr<const port::ServerCertificate> CertificateCache::choose_for(const std::string& host,
                                                                            bool must_be_valid) {
    const Held* best = nullptr;
    for (auto at = served_.lower_bound({host, ""}); at != served_.end() && at->first == host;
         ++at) {
        Held& held = all_.at(at->second);
        const certificate::Issued& issued = *held.record.issued;
        if (must_be_valid && !issued.is_valid_at(clock_.wall().millis())) continue;
        if (best && best->record.issued->not_after_ms >= issued.not_after_ms) continue;
        if (load(held)) best = &held;
    }
    return best ? best->loaded : nullptr;
}

// A failure is not remembered, because a reload may bring the master key.
bool CertificateCache::load(Held& held) const {
    if (held.loaded) return true;
    const certificate::Issued& issued = *held.record.issued;
    if (const auto key = vault_.open(issued.key))
        held.loaded = vault_.pki.load(issued.chain, *key).value_or(nullptr);
    return held.loaded != nullptr;
}

// The response helps only the holder of the account's key, so it is safe to give for any token.
std::optional<std::string> CertificateCache::answer_challenge(std::string_view host,
                                                              std::string_view token) {
    if (!acme::is_base64url(token)) return std::nullopt;
    refresh();
    const std::string normal = normal_host(host);
    const auto found = ordered_.lower_bound({normal, ""});
    if (!account_ || found == ordered_.end() || found->first != normal) return std::nullopt;
    return std::string(token) + "." + account_->thumbprint;
}

std::shared_ptr<CertificateCache> make_certificate_cache(edge::Gateway& gateway) {
    if (!gateway.about.names || !gateway.options.pki) return nullptr;
    return std::make_shared<CertificateCache>(*gateway.about.names, gateway.shard.clock(),
                                              Vault{*gateway.options.pki, gateway.options.cipher});
}

}  // namespace asterias::edge_certificate
