#include "tool/etcd/writer.h"

#include <algorithm>
#include <set>

#include "tool/etcd/scan.h"

namespace asterias::app::from_etcd {
namespace {

constexpr std::string_view kImportRoute = "asterias/import";
// Below the lowest etcd-request-bytes-max, so only a change that is sent alone can be too large.
constexpr size_t kBatchBytes = 500 * 1024, kChangeBytes = 128;
constexpr size_t kBatchLeases = 4096;
constexpr size_t kShownNameBytes = 200;

}  // namespace

void Findings::add(std::string_view kind, std::string_view name, std::string_view reason) {
    if (count++ >= kListedMost) return;
    listed.push_back(
        {std::string(kind), std::string(name.substr(0, kShownNameBytes)), std::string(reason)});
}

bool Findings::has(std::string_view name) const {
    return std::ranges::count(listed, name.substr(0, kShownNameBytes), &Item::name) > 0;
}

Result<> Writer::look_at_source() {
    const auto answer = TRY(source_.ask<etcd::RangeResponse>(
        "kv/range", etcd::RangeRequest{.key = Bytes::literal(kAllKeys), .count_only = true}));
    source_header_ = answer.header.value_or(etcd::ResponseHeader());
    return {};
}

Result<> Writer::look() {
    queued_ = {};
    queued_bytes_ = 0;
    TRY(look_at_source());
    state_ = TRY(target_.ask<etcd::ImportState>(kImportRoute, etcd::ImportRequest()));
    if (state_.header && state_.header->cluster_id == source_header_.cluster_id)
        return fail(Errc::InvalidArgument, source_.name() + " belongs to the cluster itself");
    return {};
}

Result<> Writer::add(const etcd::Event& event, Action action, int64_t revision) {
    const etcd::KeyValue& kv = event.kv;
    if (kv.key.size() > etcd::kKeyBytesMax) {
        problems_.add("key", kv.key.view(), "it is longer than 64 KiB (etcd-key-bytes-max)");
        return {};
    }
    const size_t bytes = kChangeBytes + kv.key.size() + kv.value.size();
    if (queued_bytes_ > 0 && queued_bytes_ + bytes > kBatchBytes) TRY(send(action, revision));
    if (kv.lease) queued_.leases.push_back({TRY(ttl_of(kv.lease)), kv.lease});
    queued_.events.push_back(event);
    queued_bytes_ += bytes;
    return {};
}

Result<> Writer::send(Action action, int64_t revision) {
    etcd::ImportRequest request = std::exchange(queued_, {});
    queued_bytes_ = 0;
    request.action = action;
    request.source = source_header_.cluster_id;
    request.revision = revision;
    auto state = target_.ask<etcd::ImportState>(kImportRoute, request);
    if (!state && state.error().code == Errc::Limit && request.events.size() == 1) {
        problems_.add("key", request.events[0].kv.key.view(),
                      "it is too large for the setting etcd-request-bytes-max of the cluster");
        return send(action, revision);
    }
    state_ = TRY(std::move(state));
    written_ += request.events.size();
    return {};
}

Result<int64_t> Writer::ttl_of(int64_t lease) {
    if (const auto known = ttls_.find(lease); known != ttls_.end()) return known->second;
    const auto answer = TRY(source_.ask<etcd::LeaseTimeToLiveResponse>(
        "lease/timetolive", etcd::LeaseTimeToLiveRequest{lease}));
    return ttls_[lease] = answer.granted_ttl;
}

// If the source refuses the list, or the list is too long, only the leases of keys are copied.
Result<> Writer::match_leases() {
    auto listed = source_.ask<etcd::LeaseLeasesResponse>("lease/leases", etcd::Empty());
    if (!listed && (listed.error().code == Errc::Conflict || listed.error().code == Errc::Corrupt))
        return {};
    const etcd::LeaseLeasesResponse list = TRY(std::move(listed));
    std::set<int64_t> alive;
    std::vector<etcd::LeaseGrantRequest> added;
    for (const etcd::LeaseName& one : list.leases) {
        alive.insert(one.id);
        if (ttls_.contains(one.id)) continue;
        if (const int64_t ttl = TRY(ttl_of(one.id)); ttl > 0) added.push_back({ttl, one.id});
    }
    TRY(renew(added));
    for (auto known = ttls_.begin(); known != ttls_.end();) {
        const bool has_ended = !alive.contains(known->first);
        if (has_ended) queued_.ended.push_back({known->first});
        known = has_ended || known->second == 0 ? ttls_.erase(known) : std::next(known);
        if (queued_.ended.size() == kBatchLeases) TRY(send(Action::Renew, source_revision()));
    }
    return send(Action::Renew, source_revision());
}

Result<> Writer::renew(const std::vector<etcd::LeaseGrantRequest>& leases) {
    for (const etcd::LeaseGrantRequest& one : leases) {
        queued_.leases.push_back(one);
        if (queued_.leases.size() == kBatchLeases || &one == &leases.back())
            TRY(send(Action::Renew, source_revision()));
    }
    return {};
}

Result<> Writer::finish() {
    std::vector<etcd::LeaseGrantRequest> alive;
    for (const auto& [id, ttl] : ttls_)
        if (ttl > 0) alive.push_back({ttl, id});
    TRY(renew(alive));
    return send(Action::Finish, source_revision());
}

uint64_t Writer::leases() const {
    return static_cast<uint64_t>(
        std::ranges::count_if(ttls_, [](const auto& one) { return one.second > 0; }));
}

}  // namespace asterias::app::from_etcd
