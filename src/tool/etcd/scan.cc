#include "tool/etcd/scan.h"

#include <algorithm>

#include "tool/transfer/transfer_report.h"

namespace asterias::app::from_etcd {
namespace {

constexpr int64_t kFirstPageKeys = 16, kPageKeysMost = 8192;
constexpr size_t kPageBytes = 8 * 1024 * 1024;
constexpr std::string_view kKeysOfSql = "/asterias-sql/";  // python/asterias_sql/patroni_api.py

}  // namespace

Scan::Scan(EtcdPort& port, int64_t revision)
    : port_(port),
      request_{Bytes::literal(kAllKeys), Bytes::literal(kAllKeys), kFirstPageKeys, revision} {}

Result<const etcd::KeyValue*> Scan::peek() {
    if (at_ == page_.kvs.size() && page_.more) TRY(read_page());
    return at_ < page_.kvs.size() ? &page_.kvs[at_] : nullptr;
}

Result<> Scan::read_page() {
    // An oversized page has no specific error, so a long page is not asked for a second time.
    auto page = port_.ask_once<etcd::RangeResponse>("kv/range", request_);
    if (!page) {
        request_.limit = std::min(request_.limit, kFirstPageKeys);
        page = port_.ask<etcd::RangeResponse>("kv/range", request_);
    }
    page_ = TRY(std::move(page));
    at_ = 0;
    total_ = std::max(total_, static_cast<uint64_t>(page_.count));
    read_ += page_.kvs.size();
    if ((!page_.more || page_.kvs.empty()) && request_.revision > 0 && read_ < total_)
        return fail(Errc::Corrupt, port_.name() + " counts " + keys_text(total_) +
                                       ", but has delivered only " + std::to_string(read_));
    if (page_.kvs.empty()) return {};
    size_t bytes = 0;
    for (const etcd::KeyValue& one : page_.kvs)
        bytes += one.key.size() + one.value.size();
    request_.key = Bytes::copy(page_.kvs.back().key.str() + '\0');
    request_.limit = std::clamp<int64_t>(
        bytes < kPageBytes ? 2 * request_.limit : request_.limit / 2, 1, kPageKeysMost);
    return {};
}

Result<int64_t> count_keys(EtcdPort& port, int64_t revision) {
    const auto count = [&](std::string_view first, std::string_view end) {
        return port.ask<etcd::RangeResponse>("kv/range",
                                             etcd::RangeRequest{.key = Bytes::copy(first),
                                                                .range_end = Bytes::copy(end),
                                                                .revision = revision,
                                                                .count_only = true});
    };
    std::string behind_sql(kKeysOfSql);
    ++behind_sql.back();
    const int64_t all = TRY(count(kAllKeys, kAllKeys)).count;
    return all - TRY(count(kKeysOfSql, behind_sql)).count;
}

Result<bool> walk(const char* doing, Scan& theirs, Scan& ours, const PairVisitor& visit) {
    TRY(theirs.peek());
    Progress progress(doing, theirs.total());
    for (uint64_t done = 0;;) {
        const etcd::KeyValue* their = TRY(theirs.peek());
        const etcd::KeyValue* our = TRY(ours.peek());
        if (!their && !our) return true;
        if (their && our && their->key != our->key) (their->key < our->key ? our : their) = nullptr;
        const bool is_of_sql = !their && our->key.view().starts_with(kKeysOfSql);
        if (!is_of_sql && !TRY(visit(their, our))) return false;
        if (their) theirs.pop();
        if (our) ours.pop();
        done += their != nullptr;
        progress.show(done, done);
    }
}

std::string_view difference(const etcd::KeyValue* theirs, const etcd::KeyValue* ours,
                            bool is_exact) {
    if (!ours) return "the cluster lacks it";
    if (!theirs) return "only the cluster has it";
    if (ours->value != theirs->value) return "the values differ";
    if (ours->lease != theirs->lease) return "the leases differ";
    if (ours->mod_revision < theirs->mod_revision) return "its revision is lower in the cluster";
    const bool is_same = ours->mod_revision == theirs->mod_revision &&
                         ours->create_revision == theirs->create_revision &&
                         ours->version == theirs->version;
    return is_exact && !is_same ? "the revisions or versions differ" : "";
}

}  // namespace asterias::app::from_etcd
