#include "app/server/keys/keyring.h"

#include <algorithm>

#include "app/config/contradictions.h"
#include "proto/http/request.h"
#include "runtime/epoll/system.h"
#include "runtime/epoll/tls/join_token.h"
#include "runtime/epoll/tls/tls.h"
#include "service/cluster/health/findings.h"

namespace asterias::app {
namespace {

// The wall clock may jump, so the keyring polls it at this interval.
constexpr Duration kRenewalCheck = milliseconds(500);
constexpr Duration kAuthoritySoon = std::chrono::days(30);

std::vector<std::string> listening_hosts(const std::string& host) {
    if (!config::is_wildcard(host)) return {host == "localhost" ? "127.0.0.1" : host};
    return runtime::machine_addresses(runtime::numeric_address({host}).value().family());
}

std::vector<std::string> hosts_of(const config::Settings& settings) {
    std::vector<std::string> hosts = listening_hosts(settings.host);
    if (std::ranges::any_of(hosts, config::is_loopback)) hosts.emplace_back("localhost");
    if (!settings.advertise.empty()) hosts.push_back(settings.advertise);
    if (!settings.public_host.empty()) hosts.push_back(settings.public_host);
    if (const auto broker = edge_kafka::parse_advertised(settings.kafka.advertise))
        hosts.push_back(broker->host);
    for (const std::string_view name : http::items_of(settings.http.names))
        if (!name.empty()) hosts.emplace_back(name);
    for (const std::string_view domain : http::items_of(settings.s3.domains))
        if (!domain.empty())
            hosts.insert(hosts.end(), {std::string(domain), "*." + std::string(domain)});
    return hosts;
}

}  // namespace

NodeKeyring::NodeKeyring(KeyringParts parts)
    : parts_(std::move(parts)),
      files_(parts_.running.settings.data),
      own_certificate_(parts_.doors->context() != nullptr),
      renewals_(parts_.registry.counter("asterias_tls_renewals_total",
                                        "Times that this node has issued its own certificates.")),
      authority_expires_(parts_.registry.gauge(
          "asterias_tls_authority_expires_seconds",
          "Expiry of the cluster's certificate authority, in seconds since 1970, or 0 if there "
          "is none.")) {
    if (auto key = files_.node_key())
        use_node_key(std::move(*key));
    else if (key.error().code != Errc::NotFound)
        parts_.log.error(key.error().context);
}

void NodeKeyring::use_node_key(std::string key) {
    node_key_ = std::move(key);
    node_fingerprint_ = runtime::fingerprint_of_key(node_key_).value();
    const auto own = runtime::issue({.name = "a node without an authority",
                                     .key = node_key_,
                                     .now = runtime::wall_now(),
                                     .lifetime = parts_.running.settings.certificate_lifetime},
                                    {});
    if (auto context = runtime::TlsContext::between_nodes(own))
        parts_.peers->own()->present(std::move(*context));
}

Result<std::string> NodeKeyring::make_node_key() {
    if (node_key_.empty()) use_node_key(TRY(files_.make_node_key()));
    return node_fingerprint_;
}

void NodeKeyring::follow(Policy policy) {
    if (policy_ == policy) return;
    const auto before = std::exchange(policy_, policy);
    parts_.peers->trust(policy.members);
    if (!before || before->authority != policy.authority) {
        authority_ = runtime::facts_of(policy.authority).value_or(runtime::CertificateFacts{});
        authority_expires_.set(authority_.expires.micros / 1'000'000);
        take_signer();
        renew();
    }
    if (!before) watch();
    if (!policy.closed || parts_.doors->closed() || parts_.running.settings.is_tls_optional())
        return;
    parts_.doors->close();
    parts_.runtime.end_plain_clients();
}

void NodeKeyring::take_signer() {
    std::string key = files_.authority_key(authority_.fingerprint);
    if (key.empty()) return;
    signer_ = {policy_->authority, std::move(key)};
    const std::string earlier = std::exchange(signer_fingerprint_, authority_.fingerprint);
    if (!earlier.empty() && earlier != signer_fingerprint_) files_.forget_authority(earlier);
}

Result<void> NodeKeyring::renew_with(const config::Settings& settings) {
    if (!policy_) return {};
    runtime::CertificateWish wish{.name = policy_->name,
                                  .key = node_key_,
                                  .now = shard().clock().wall(),
                                  .lifetime = settings.certificate_lifetime};
    auto peers = TRY(runtime::TlsContext::between_nodes(runtime::issue(wish, signer_)));
    if (!own_certificate_) {
        wish.key = runtime::make_key();
        wish.hosts = hosts_of(settings);
        parts_.doors->present(TRY(runtime::TlsContext::for_clients(runtime::issue(wish, signer_),
                                                                   settings.tls_client_ca)));
    }
    parts_.peers->own()->present(std::move(peers));
    renewals_.add();
    return {};
}

// Jobs trust the earlier CA only for as long as it signs.
Result<> NodeKeyring::publish_authority() {
    std::string trusted = policy_->authority;
    if (signer_.certificates != trusted) trusted += signer_.certificates;
    if (!parts_.running.settings.jobs.is_on || trusted == published_) return {};
    TRY(files_.publish_authority(trusted));
    published_ = std::move(trusted);
    return {};
}

// After a failure, the next attempt is made when the next renewal would be due.
void NodeKeyring::renew() {
    if (const auto published = publish_authority(); !published)
        parts_.log.error("jobs do not have the present CA yet: " + published.error().context);
    issued_ = shard().clock().wall();
    lifetime_ = parts_.running.settings.certificate_lifetime;
    if (const auto renewed = renew_with(parts_.running.settings); !renewed)
        parts_.log.error("the certificates cannot be renewed: " + renewed.error().context);
}

void NodeKeyring::watch() {
    std::ignore = publish_authority();  // renew() has logged the failure
    const microseconds age(shard().clock().wall().micros - issued_.micros);
    if (age >= lifetime_ / 2 || age < -kRenewalCheck ||
        lifetime_ != parts_.running.settings.certificate_lifetime)
        renew();
    shard().timers().after(kRenewalCheck, [this] { watch(); });
}

Result<std::string> NodeKeyring::make_authority(const std::string& name) {
    const auto made = runtime::make_authority(name, shard().clock().wall());
    return keep_authority(made.certificates, made.key);
}

Result<std::string> NodeKeyring::keep_authority(const std::string& certificates,
                                                const std::string& key) {
    const bool is_new = !policy_ || policy_->authority != certificates;
    if (is_new && !own_certificate_)
        TRY(runtime::check_authority({certificates, key}, hosts_of(parts_.running.settings)));
    runtime::Credentials kept = TRY(files_.keep_authority({certificates, key}));
    if (policy_ && policy_->authority == kept.certificates) {
        take_signer();
        renew();
    }
    return std::move(kept.certificates);
}

std::string NodeKeyring::authority_key() const {
    return signer_fingerprint_ == authority_.fingerprint ? signer_.key : "";
}

port::Keyring::NewToken NodeKeyring::make_token(const std::string& authority) {
    const auto facts = runtime::facts_of(authority).value_or(runtime::CertificateFacts{});
    const auto token = runtime::JoinToken::make(facts.fingerprint);
    return {token.text(), token.id()};
}

Result<port::Keyring::Proof> NodeKeyring::prove(const std::string& token_text) const {
    const auto token = TRY(runtime::JoinToken::parse(token_text));
    return Proof{token.id(), token.sign(node_fingerprint_), token.authority()};
}

bool NodeKeyring::verifies(const std::string& token, const std::string& key,
                           const std::string& signature) const {
    return runtime::JoinToken::verifies(token, key, signature);
}

port::Keyring::State NodeKeyring::state() const {
    return {.authority = authority_.fingerprint,
            .authority_expires = authority_.expires,
            .certificate_expires = parts_.doors->expires(),
            .own_certificate = own_certificate_,
            .plain_clients = parts_.runtime.plain_clients()};
}

std::vector<admin::Finding> NodeKeyring::findings() const {
    std::vector<admin::Finding> found;
    if (!policy_) return found;
    const WallTime now = shard().clock().wall();
    if (authority_key().empty())
        found.emplace_back(admin::FindingCode::CaKeyMissing,
                           "the node lacks the key of the certificate authority (CA), so clients "
                           "may refuse its certificate",
                           "The node fetches the key from any other node. If no node has it, run "
                           "asterias secure authority.");
    if (const microseconds left(authority_.expires.micros - now.micros); left < kAuthoritySoon)
        found.emplace_back(
            left.count() > 0 ? admin::FindingCode::CaExpiring : admin::FindingCode::CaExpired,
            "clients refuse the certificate authority (CA) of the cluster from " +
                node::utc(authority_.expires) + " on",
            "Run asterias secure authority, and give the clients the new certificate.");
    return found;
}

}  // namespace asterias::app
