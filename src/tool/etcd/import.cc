#include "tool/etcd/import.h"

#include <algorithm>
#include <charconv>
#include <map>

#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "client/login.h"
#include "tool/etcd/port.h"
#include "tool/transfer/transfer_link.h"
#include "tool/transfer/transfer_report.h"

namespace asterias::app {
namespace {

constexpr int64_t kFirstPageKeys = 16, kPageKeysMost = 4096;
constexpr size_t kPageBytes = 8 * 1024 * 1024;
constexpr size_t kBatchKeys = 100, kBatchBytes = 1024 * 1024;
constexpr size_t kShownKey = 200;  // bytes

size_t bytes_of(const etcd::KeyValue& one) { return 2 * one.key.size() + one.value.size() + 64; }

Duration patience_of(const TransferOptions& options) {
    return std::chrono::duration_cast<Duration>(std::chrono::duration<double>(options.timeout_s));
}

Result<EtcdPort> source_of(const TransferOptions& options, AccessOptions access) {
    std::string_view url = options.file;
    access.tls = url.starts_with("etcds://");
    url.remove_prefix(url.find("://") + 3);
    if (const size_t at = url.rfind('@'); at != url.npos) {
        access.user = url.substr(0, at);
        url.remove_prefix(at + 1);
    }
    if (url.ends_with('/')) url.remove_suffix(1);
    const bool has_port = url.contains(':') && !url.ends_with(']');
    auto address = port::Address::parse(std::string(url) + (has_port ? "" : ":2379"));
    if (!address || address->host.empty() || url.contains('/') || access.user.contains(':'))
        return fail(Errc::InvalidArgument,
                    "the URL of etcd is not etcd://[USER@]HOST[:PORT]; its password belongs in "
                    "ASTERIAS_SOURCE_PASSWORD or --source-password-file");
    return EtcdPort(std::move(*address),
                    TRY(access_of(access, {"--source-", "ASTERIAS_SOURCE_PASSWORD"})),
                    patience_of(options));
}

Result<EtcdPort> target_of(Link& link, const TransferOptions& options) {
    const resp::Value setting = TRY(link.demand({"CONFIG", "GET", "etcd-port"}));
    const std::string_view text = setting.items.size() == 2 ? setting.items[1].text.view() : "0";
    port::Address address{link.address().host, 0};
    std::from_chars(text.data(), text.data() + text.size(), address.port);
    if (address.port == 0)
        return fail(Errc::Conflict, "the node at " + link.address().describe() +
                                        " has no etcd port; start it with --etcd-port PORT");
    return EtcdPort(std::move(address), TRY(login()), patience_of(options));
}

class EtcdImport {
public:
    EtcdImport(EtcdPort& source, EtcdPort& target, bool replaces)
        : source_(source), target_(target), replaces_(replaces) {}

    Result<> run() {
        const Bytes all = Bytes::literal({"\0", 1});
        etcd::RangeRequest request{.key = all, .range_end = all, .limit = kFirstPageKeys};
        std::optional<Progress> progress;
        for (bool has_more = true; has_more;) {
            const etcd::RangeResponse page = TRY(read_page(request));
            if (!progress) {
                progress.emplace("import", static_cast<uint64_t>(page.count));
                request.revision = revision_ =
                    page.header.value_or(etcd::ResponseHeader()).revision;
            }
            const size_t bytes = TRY(write_page(page.kvs));
            progress->show(written_ + kept_ + expired_, written_);
            has_more = page.more && !page.kvs.empty();
            if (has_more) request.key = Bytes::copy(page.kvs.back().key.str() + '\0');
            request.limit = std::clamp<int64_t>(
                bytes < kPageBytes ? 2 * request.limit : request.limit / 2, 1, kPageKeysMost);
        }
        return {};
    }

    void print(bool as_json) const {
        const auto leases = std::ranges::count_if(leases_, [](auto& one) { return one.second; });
        if (as_json)
            return print_json(json::Object()
                                  .add("revision", revision_)
                                  .add("imported", written_)
                                  .add("kept", kept_)
                                  .add("expired", expired_)
                                  .add("leases", leases));
        std::string text =
            "Imported " + keys_text(written_) + " of revision " + std::to_string(revision_) + ".";
        if (kept_) text += " Kept " + keys_text(kept_) + " that the cluster had; see --replace.";
        if (expired_) text += " Left out " + keys_text(expired_) + " whose lease has ended.";
        std::printf("%s\n", text.c_str());
    }

private:
    // Retries with a small page after an error, because an oversized page has no specific error.
    Result<etcd::RangeResponse> read_page(etcd::RangeRequest& request) {
        auto page = source_.ask<etcd::RangeResponse>("kv/range", request);
        if (!page && request.limit > kFirstPageKeys && page.error().code != Errc::Conflict) {
            request.limit = kFirstPageKeys;
            return read_page(request);
        }
        if (!page && page.error().context.ends_with(etcd::kCompacted.text))
            page.error().context += ". Stop the clients of etcd, and import again with --replace";
        return page;
    }

    // Returns the size of the page in bytes.
    Result<size_t> write_page(const std::vector<etcd::KeyValue>& page) {
        std::vector<etcd::KeyValue> batch;
        size_t all = 0, bytes = 0;
        for (const etcd::KeyValue& one : page) {
            all += bytes_of(one);
            if (one.lease && !TRY(carry_lease(one.lease))) {
                ++expired_;
                continue;
            }
            if (batch.size() == kBatchKeys || (bytes + bytes_of(one) > kBatchBytes)) {
                TRY(write(std::exchange(batch, {})));
                bytes = 0;
            }
            batch.push_back(one);
            bytes += bytes_of(one);
        }
        TRY(write(batch));
        return all;
    }

    // Copies a lease to the target cluster. Returns false if the lease has expired.
    Result<bool> carry_lease(int64_t id) {
        if (const auto known = leases_.find(id); known != leases_.end()) return known->second;
        const auto lease = TRY(source_.ask<etcd::LeaseTimeToLiveResponse>(
            "lease/timetolive", etcd::LeaseTimeToLiveRequest{id}));
        if (lease.granted_ttl > 0) {
            const auto granted = target_.ask<etcd::LeaseResponse>(
                "lease/grant", etcd::LeaseGrantRequest{lease.granted_ttl, id});
            if (!granted && granted.error().code != Errc::AlreadyExists)
                return std::unexpected(granted.error());
        }
        return leases_[id] = lease.granted_ttl > 0;
    }

    etcd::RequestOp operation_for(const etcd::KeyValue& one) const {
        etcd::RequestOp put{.request_put =
                                std::make_unique<etcd::PutRequest>(one.key, one.value, one.lease)};
        if (replaces_) return put;
        auto if_absent = std::make_unique<etcd::TxnRequest>();
        if_absent->compare.push_back({.target = etcd::Compare::Target::Create, .key = one.key});
        if_absent->success.push_back(std::move(put));
        return {.request_txn = std::move(if_absent)};
    }

    Result<> write(const std::vector<etcd::KeyValue>& batch) {
        if (batch.empty()) return {};
        etcd::TxnRequest request;
        for (const etcd::KeyValue& one : batch)
            request.success.push_back(operation_for(one));
        const auto response = target_.ask<etcd::TxnResponse>("kv/txn", request);
        if (response) {
            for (const etcd::ResponseOp& one : response->responses)
                ++(one.response_txn && !one.response_txn->succeeded ? kept_ : written_);
            return {};
        }
        if (response.error().code != Errc::NotFound) {
            const auto& largest = *std::ranges::max_element(batch, {}, bytes_of);
            const bool is_large = bytes_of(largest) > kBatchBytes || largest.key.size() > kShownKey;
            return fail(response.error().code,
                        response.error().context + ", at the key " +
                            shown((is_large ? largest : batch[0]).key.view().substr(0, kShownKey)));
        }
        // A short lease has expired in the target cluster since it was granted there.
        if (batch.size() == 1) ++expired_;
        for (size_t i = 0; batch.size() > 1 && i < batch.size(); ++i)
            TRY(write({batch[i]}));
        return {};
    }

    EtcdPort &source_, &target_;
    const bool replaces_;
    std::map<int64_t, bool> leases_;  // lease id -> whether the lease is alive
    int64_t revision_ = 0;
    uint64_t written_ = 0, kept_ = 0, expired_ = 0;
};

Result<int> import_from_etcd(const TransferOptions& options, const AccessOptions& access,
                             const Caller& caller) {
    EtcdPort source = TRY(source_of(options, access));
    auto link = Link::open(options, caller);
    if (!link) return link.error();
    EtcdPort target = TRY(target_of(*link, options));
    EtcdImport copy(source, target, options.replace);
    TRY(copy.run());
    copy.print(options.json);
    return kDone;
}

}  // namespace

bool is_etcd_url(std::string_view text) {
    return text.starts_with("etcd://") || text.starts_with("etcds://");
}

int run_import_from_etcd(const TransferOptions& options, const AccessOptions& source,
                         bool follows) {
    const Caller caller{"import", "--node", options.json};
    if (follows || options.strict || options.resume)
        return caller.fail(kUsage,
                           "--follow, --strict and --resume do not apply to etcd. To continue an "
                           "import, run it again");
    const auto code = import_from_etcd(options, source, caller);
    return code ? *code : print_error(caller, code.error());
}

}  // namespace asterias::app
