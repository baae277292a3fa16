#include "app/certificate/handlers.h"

#include "base/text.h"
#include "client/console/text.h"
#include "edge/certificate/client.h"
#include "edge/shared/users/sight.h"
#include "facet/certificate/calls.h"
#include "facet/certificate/schedule.h"
#include "runtime/epoll/tls/pki.h"
#include "service/cluster/access.h"

namespace asterias::app {
namespace {

using certificate::Account;
using certificate::Certificate;
using edge_certificate::Vault;
using node::ClusterAccess;
using StoredPage = kv::Page<certificate::Stored>;

constexpr Duration kCertificateCallTime = seconds(8);
constexpr int kSwapTries = 10;

// --- the store -----------------------------------------------------------------------------------

// In all tasks of this file, `access` outlives the task.
port::Task<Result<StoredPage>> read_stored(ClusterAccess& access, certificate::Read asked) {
    const kv::Reply reply =
        CO_TRY(co_await access.ask_facet(command_of(asked), kCertificateCallTime));
    co_return kv::answer_in<StoredPage>(reply).value_or(StoredPage());
}

port::Task<Result<std::string>> read_text(ClusterAccess& access, std::string key) {
    const certificate::Read asked{std::move(key)};
    const StoredPage page = CO_TRY(co_await read_stored(access, asked));
    co_return page.items.empty() ? "" : page.items.front().text;
}

port::Task<Result<bool>> swap_stored(ClusterAccess& access, certificate::Swap change) {
    kv::Command swap = command_of(change);
    const auto reply = co_await access.ask_or_create_facet(std::move(swap), kCertificateCallTime);
    if (!reply) co_return std::unexpected(reply.error());
    co_return reply->integer == 1;
}

template <typename Record>
std::optional<Record> record_in(const std::string& text) {
    return text.empty() ? std::nullopt : members::decode<Record>(Bytes::copy(text));
}

template <typename Record>
using Edit = Result<std::optional<Record>> (*)(std::optional<Record>, const Arguments&,
                                               const Vault&, int64_t now_ms);

// Applies `edit` to the record at `key`, and again if the record has changed meanwhile.
template <typename Record>
AdminReply edit_record(ClusterAccess& access, Arguments arguments, std::string key,
                       Edit<Record> edit) {
    const runtime::OpenSslPki pki;
    const Vault vault{pki, access.cipher()};
    for (int tries = 0; tries < kSwapTries; ++tries) {
        const std::string old = CO_TRY(co_await read_text(access, key));
        const std::optional<Record> next =
            CO_TRY(edit(record_in<Record>(old), arguments, vault, access.wall().millis()));
        const certificate::Swap change{key, old, next ? members::encode(*next).str() : ""};
        if (change.text == old) co_return json::Object().add("changed", false);
        const bool is_stored = CO_TRY(co_await swap_stored(access, change));
        if (is_stored) co_return json::Object().add("changed", true);
    }
    co_return fail(Errc::Unavailable, "nothing was done: the record keeps changing; try again");
}

Result<> check_certificate_level(const ClusterAccess& access) {
    if (access.catalogue()->level >= kv::Level::Packs) return {};
    return fail(Errc::Conflict, "certificates of the proxy need asterias upgrade finalize");
}

// --- the changes ---------------------------------------------------------------------------------

Result<Certificate> added_certificate(const Arguments& arguments, const Vault& vault,
                                      int64_t now_ms) {
    const std::string chain = TRY(arguments.required("chain_pem")), key = arguments.text("key_pem");
    certificate::Issued issued = TRY(vault.admit(chain, key.empty() ? chain : key));
    if (issued.not_after_ms < now_ms)
        return fail(Errc::InvalidArgument,
                    "the certificate expired at " +
                        utc_text(static_cast<uint64_t>(std::max<int64_t>(issued.not_after_ms, 0))));
    if (issued.hosts.empty() && arguments.text("name") != certificate::kDefaultName)
        return fail(Errc::InvalidArgument,
                    "the certificate names no host, so SNI cannot choose it. Name it default");
    return Certificate{.issued = std::move(issued)};
}

Result<std::optional<Certificate>> edit_certificate(std::optional<Certificate> old,
                                                    const Arguments& arguments, const Vault& vault,
                                                    int64_t now_ms) {
    const std::string op = arguments.op();
    if (op == "add") return TRY(added_certificate(arguments, vault, now_ms));
    if (op == "order") {
        auto hosts =
            TRY(certificate::read_hosts(arguments.text(arguments.has("hosts") ? "hosts" : "name")));
        Certificate next = old.value_or(Certificate());
        if (!next.renewal || next.renewal->hosts != hosts)
            next.renewal = certificate::Renewal{.hosts = std::move(hosts), .is_asked = true};
        return next;
    }
    if (!old)
        return fail(Errc::NotFound, "there is no such certificate; see asterias certificate list");
    if (op == "remove") return std::nullopt;
    if (!old->renewal)
        return fail(Errc::Conflict,
                    "ACME does not manage this certificate. Store a new one with asterias "
                    "certificate add, or run asterias certificate order");
    ask_now(*old->renewal);
    return old;
}

Result<Account> account_in(const Arguments& arguments, const Vault& vault) {
    Account account{.directory = TRY(arguments.required("directory")),
                    .email = arguments.text("email"),
                    .binding_id = arguments.text("eab_id")};
    TRY(acme::read_url(account.directory));
    if (!arguments.flag("accept_terms"))
        return fail(Errc::InvalidArgument,
                    "an account needs --accept-terms. Read the terms of service first: the "
                    "directory names them as termsOfService");
    const std::string& email = account.email;
    if (!email.empty() && (!email.contains('@') || email.find_first_of(" ,?") != email.npos ||
                           without_controls(email) != email))
        return fail(Errc::InvalidArgument, "--email takes one address, such as ops@shop.example");
    if (const std::string pem = arguments.text("directory_ca_pem"); !pem.empty()) {
        if (pem.size() > certificate::kFileBytesMax)
            return fail(Errc::InvalidArgument,
                        "--directory-ca takes at most 256 KiB (certificate-file-bytes-max)");
        account.authorities = vault.pki.certificates_in(pem);
        if (account.authorities.empty())
            return fail(Errc::InvalidArgument, "--directory-ca takes certificates in PEM format");
    }
    if (account.binding_id.empty() && !arguments.has("eab_key")) return account;
    const std::string key = json::from_base64(arguments.text("eab_key")).value_or("");
    if (account.binding_id.empty() || key.empty())
        return fail(Errc::InvalidArgument,
                    "an external account has an ID, and a key in base64url as the CA shows it");
    account.binding_key = vault.seal(key);
    return account;
}

// The key stays with its directory, because the CA limits new accounts. It is encrypted again, so
// that a master key can be retired.
Result<std::optional<Account>> edit_account(std::optional<Account> old, const Arguments& arguments,
                                            const Vault& vault, int64_t now_ms) {
    if (arguments.op() == "acme-remove") {
        if (old) return std::nullopt;
        return fail(Errc::NotFound, "there is no ACME account");
    }
    Account account = TRY(account_in(arguments, vault));
    std::string key = vault.pki.make_key();
    if (old && old->directory == account.directory) key = vault.open(old->key).value_or(key);
    account.serial = std::max(static_cast<uint64_t>(now_ms), old ? old->serial + 1 : 1);
    account.key = vault.seal(key);
    account.thumbprint = TRY(edge_certificate::thumbprint_of(vault.pki, key));
    return account;
}

// --- the list ------------------------------------------------------------------------------------

const char* state_of(const certificate::Issued& issued, int64_t now_ms) {
    if (now_ms < issued.not_before_ms) return "early";
    if (now_ms > issued.not_after_ms) return "expired";
    return expires_soon(issued, now_ms) ? "expiring" : "valid";
}

CertificateRow row_of(const certificate::Stored& stored, const std::optional<Account>& account,
                      int64_t now_ms) {
    const Certificate one = record_in<Certificate>(stored.text).value_or(Certificate());
    CertificateRow row{stored.key.substr(certificate::kPrefix.size()), "ordered"};
    if (const auto& issued = one.issued)
        row = {row.name,
               state_of(*issued, now_ms),
               issued->hosts,
               issued->issuer,
               issued->serial,
               issued->not_before_ms,
               issued->not_after_ms,
               issued->key.master_key};
    if (const auto& renewal = one.renewal) {
        row.acme = {renewal->hosts, {}, renewal->failures, renewal->trouble};
        if (account) row.acme->next_attempt_ms = std::max(next_attempt_ms(one, *account), now_ms);
    }
    return row;
}

}  // namespace

AdminReply answer_certificate_list(const AdminTarget& target, const Arguments&) {
    CertificateList list;
    if (!check_certificate_level(target.access) || !edge::sees_all_state(*target.viewer))
        co_return admin::to_json(list);
    const std::string account_key(certificate::kAccountKey);
    const std::string text = CO_TRY(co_await read_text(target.access, account_key));
    const auto account = record_in<Account>(text);
    if (account)
        list.account = {account->directory, account->email, account->binding_id,
                        account->thumbprint, account->key.master_key};
    certificate::Read asked{std::string(certificate::kPrefix), true};
    for (bool has_more = true; has_more;) {
        const StoredPage page = CO_TRY(co_await read_stored(target.access, asked));
        for (const certificate::Stored& stored : page.items) {
            list.certificates.push_back(row_of(stored, account, target.access.wall().millis()));
            asked.key = stored.key;
        }
        has_more = page.has_more;
    }
    co_return admin::to_json(list);
}

AdminReply answer_certificate_change(const AdminTarget& target, const Arguments& arguments) {
    const std::string name = CO_TRY(arguments.required("name"));
    CO_TRY(certificate::check_name(name));
    CO_TRY(check_certificate_level(target.access));
    if (arguments.op() == "order" || arguments.op() == "renew") {
        const std::string account_key(certificate::kAccountKey);
        const std::string account = CO_TRY(co_await read_text(target.access, account_key));
        if (account.empty())
            co_return fail(Errc::Conflict,
                           "there is no ACME account. Name a certificate authority first, with "
                           "asterias certificate acme set");
    }
    const std::string key = std::string(certificate::kPrefix) + name;
    co_return co_await edit_record<Certificate>(target.access, arguments, key, edit_certificate);
}

AdminReply answer_acme_change(const AdminTarget& target, const Arguments& arguments) {
    CO_TRY(check_certificate_level(target.access));
    const std::string key(certificate::kAccountKey);
    co_return co_await edit_record<Account>(target.access, arguments, key, edit_account);
}

}  // namespace asterias::app
