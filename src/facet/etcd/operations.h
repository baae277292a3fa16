// facet/etcd/operations.h: the requests of etcd's service KV, on the store. The answers are those
// of etcd 3.4, also in the order of their checks.
// Requires: check() has accepted the request. After an error the caller does not commit the store.
// Threading: it lives for one evaluation.
#pragma once

#include "facet/etcd/store.h"

namespace asterias::etcd {

// A response has to fit into one frame between nodes.
inline constexpr size_t kResponseBytesMax = 30 * 1024 * 1024;  // etcd-response-bytes-max
// Each deletion stores three records, in one entry of the log.
inline constexpr size_t kDeletedKeysMax = 65'536;  // etcd-deleted-keys-max

class Operations {
public:
    explicit Operations(Store& store) : store_(store) {}

    Answered<RangeResponse> run(const RangeRequest& request);
    Answered<PutResponse> run(const PutRequest& request);
    Answered<DeleteRangeResponse> run(const DeleteRangeRequest& request);
    Answered<TxnResponse> run(const TxnRequest& request);
    Answered<Empty> run(const CompactionRequest& request);

private:
    // The branch that a transaction takes, and those of the transactions in that branch.
    struct Path {
        bool succeeded = false;
        std::vector<Path> nested{};
    };

    bool holds(const Compare& compare) const;
    Path path_of(const TxnRequest& request) const;
    template <typename Check>
    Answered<> check_each(const TxnRequest& request, const Path& path, Check check_one) const;
    Answered<> check_lease(int64_t id) const;
    Answered<> check_revision(int64_t revision) const;
    Answered<TxnResponse> follow(const TxnRequest& request, const Path& path);
    Answered<> spend(size_t bytes);
    Answered<KeyValue> load(const Bytes& key, const Version& version, bool with_value = true);

    Store& store_;
    size_t response_bytes_ = 0, deleted_ = 0;
};

}  // namespace asterias::etcd
