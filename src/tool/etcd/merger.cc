#include "tool/etcd/merger.h"

#include <algorithm>

#include "client/console/text.h"
#include "tool/etcd/port.h"
#include "tool/transfer/transfer_report.h"

namespace asterias::app::from_etcd {
namespace {

// The bytes are below the lowest etcd-request-bytes-max.
constexpr size_t kMergedKeys = 100, kMergedBytes = 500 * 1024;
constexpr size_t kShownKeyBytes = 200;

size_t merged_bytes(const etcd::KeyValue& one) {
    return 2 * one.key.size() + one.value.size() + 64;
}

}  // namespace

Result<> Merger::run(int64_t revision) {
    Scan scan(source_, revision);
    TRY(scan.peek());
    Progress progress("import", scan.total());
    std::vector<etcd::KeyValue> batch;
    for (size_t bytes = 0;; scan.pop()) {
        const etcd::KeyValue* one = TRY(scan.peek());
        if (!one) break;
        if (one->lease && !TRY(carry_lease(one->lease))) {
            ++expired_;
            continue;
        }
        if (batch.size() == kMergedKeys || bytes + merged_bytes(*one) > kMergedBytes) {
            TRY(write(std::exchange(batch, {})));
            bytes = 0;
            progress.show(written_ + kept_ + expired_, written_);
        }
        batch.push_back(*one);
        bytes += merged_bytes(*one);
    }
    TRY(write(batch));
    return carry_other_leases();
}

// A client may hold a lease that has no key at the moment. The source may refuse the list.
Result<> Merger::carry_other_leases() {
    if (const auto listed = source_.ask<etcd::LeaseLeasesResponse>("lease/leases", etcd::Empty()))
        for (const etcd::LeaseName& one : listed->leases)
            TRY(carry_lease(one.id));
    return {};
}

uint64_t Merger::leases() const {
    return static_cast<uint64_t>(
        std::ranges::count_if(leases_, [](const auto& one) { return one.second; }));
}

// Returns false if the lease has ended.
Result<bool> Merger::carry_lease(int64_t id) {
    if (const auto known = leases_.find(id); known != leases_.end()) return known->second;
    const auto lease = TRY(source_.ask<etcd::LeaseTimeToLiveResponse>(
        "lease/timetolive", etcd::LeaseTimeToLiveRequest{id}));
    if (lease.granted_ttl > 0) {
        const auto granted = target_.ask<etcd::LeaseResponse>(
            "lease/grant", etcd::LeaseGrantRequest{lease.granted_ttl, id});
        if (!granted && !granted.error().context.ends_with(etcd::kLeaseExists.text))
            return std::unexpected(granted.error());
    }
    return leases_[id] = lease.granted_ttl > 0;
}

etcd::RequestOp Merger::operation_for(const etcd::KeyValue& one) const {
    etcd::RequestOp put{.request_put =
                            std::make_unique<etcd::PutRequest>(one.key, one.value, one.lease)};
    if (replaces_) return put;
    auto if_absent = std::make_unique<etcd::TxnRequest>();
    if_absent->compare.push_back({.target = etcd::Compare::Target::Create, .key = one.key});
    if_absent->success.push_back(std::move(put));
    return {.request_txn = std::move(if_absent)};
}

Result<> Merger::write(const std::vector<etcd::KeyValue>& batch) {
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
    const Error& error = response.error();
    if (!error.context.ends_with(etcd::kLeaseNotFound.text)) {
        const auto& longest = *std::ranges::max_element(
            batch, {}, [](const etcd::KeyValue& one) { return one.key.size(); });
        const Bytes& key = (longest.key.size() > kShownKeyBytes ? longest : batch[0]).key;
        return fail(error.code,
                    error.context + ", at the key " + shown(key.view().substr(0, kShownKeyBytes)));
    }
    // A short lease has ended in the cluster since it was granted there.
    if (batch.size() == 1) ++expired_;
    for (size_t i = 0; batch.size() > 1 && i < batch.size(); ++i)
        TRY(write({batch[i]}));
    return {};
}

}  // namespace asterias::app::from_etcd
