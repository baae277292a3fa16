// proto/etcd/requests.h: the errors of etcd, and the validation of its requests.
#pragma once

#include <functional>

#include "proto/etcd/limits.def"
#include "proto/etcd/messages.h"
#include "proto/grpc/framing.h"

namespace asterias::etcd {

// The errors of etcd. Clients recognise them by their exact texts.

using grpc::Answered, grpc::Code, grpc::Status;

struct KnownError {
    Code code;
    std::string_view text;

    Status status() const { return {code, std::string(text)}; }
    std::unexpected<Status> operator()() const { return std::unexpected(status()); }
};

inline constexpr KnownError kEmptyKey{Code::InvalidArgument, "etcdserver: key is not provided"},
    kKeyNotFound{Code::InvalidArgument, "etcdserver: key not found"},
    kValueProvided{Code::InvalidArgument, "etcdserver: value is provided"},
    kLeaseProvided{Code::InvalidArgument, "etcdserver: lease is provided"},
    kTooManyOperations{Code::InvalidArgument, "etcdserver: too many operations in txn request"},
    kDuplicateKey{Code::InvalidArgument, "etcdserver: duplicate key given in txn request"},
    kRequestTooLarge{Code::InvalidArgument, "etcdserver: request is too large"},
    kCompacted{Code::OutOfRange, "etcdserver: mvcc: required revision has been compacted"},
    kFutureRevision{Code::OutOfRange, "etcdserver: mvcc: required revision is a future revision"},
    kNoSpace{Code::ResourceExhausted, "etcdserver: mvcc: database space exceeded"},
    kTooManyRequests{Code::ResourceExhausted, "etcdserver: too many requests"},
    kLeaseNotFound{Code::NotFound, "etcdserver: requested lease not found"},
    kLeaseExists{Code::FailedPrecondition, "etcdserver: lease already exists"},
    kLeaseTooLong{Code::OutOfRange, "etcdserver: too large lease TTL"},
    kUserEmpty{Code::InvalidArgument, "etcdserver: user name is empty"},
    kLoginFailed{Code::InvalidArgument,
                 "etcdserver: authentication failed, invalid user ID or password"},
    kInvalidToken{Code::Unauthenticated, "etcdserver: invalid auth token"},
    kPermissionDenied{Code::PermissionDenied, "etcdserver: permission denied"},
    kUserExists{Code::FailedPrecondition, "etcdserver: user name already exists"},
    kUserNotFound{Code::FailedPrecondition, "etcdserver: user name not found"},
    kRoleEmpty{Code::InvalidArgument, "etcdserver: role name is empty"},
    kRoleExists{Code::FailedPrecondition, "etcdserver: role name already exists"},
    kRoleNotFound{Code::FailedPrecondition, "etcdserver: role name not found"},
    kRoleNotGranted{Code::FailedPrecondition, "etcdserver: role is not granted to the user"},
    kPermissionNotGranted{Code::FailedPrecondition,
                          "etcdserver: permission is not granted to the role"},
    kNoRootUser{Code::FailedPrecondition, "etcdserver: root user does not exist"},
    kNoRootRole{Code::FailedPrecondition, "etcdserver: root user does not have root role"},
    kInvalidManagement{Code::InvalidArgument, "etcdserver: invalid auth management"},
    kSessionExpired{Code::Unknown, "mutex: session is expired"},
    kNotElected{Code::Unknown, "election: not leader"},
    kNoneElected{Code::Unknown, "election: no leader"},
    kLeaderKeyMissing{Code::Unknown, "\"leader\" field must be provided"},
    kNoLeader{Code::Unavailable, "etcdserver: no leader"},
    kLeaderChanged{Code::Unavailable, "etcdserver: leader changed"},
    kStopped{Code::Unavailable, "etcdserver: server stopped"},
    // The only error after which a write may have taken effect.
    kTimedOut{Code::Unavailable, "etcdserver: request timed out"};

// Validates etcd requests and lists the keys that they name, without reading the store. Threading:
// pure functions.

// The keys in [first, end). An empty `end` means no upper bound.
struct KeyRange {
    static const Table kTable;
    Bytes first{}, end{};

    // An empty `range_end` selects only `key`, and a single zero byte all keys from `key` on.
    static KeyRange of(const Bytes& key, const Bytes& range_end = {});
    bool contains(const Bytes& key) const { return key >= first && (end.empty() || key < end); }
    bool is_empty() const { return !end.empty() && end <= first; }
    bool is_one_key() const;
    // Returns the longest prefix that all keys in the range share.
    std::string_view common_prefix() const;
};

Answered<> check(const RangeRequest& request);
Answered<> check(const PutRequest& request);
Answered<> check(const DeleteRangeRequest& request);
// The highest value of the setting etcd-txn-operations-max.
inline constexpr size_t kOperationsMost = 16'384;
Answered<> check(const TxnRequest& request, size_t operations_max = kOperationsMost);

enum class Use : uint8_t { Read, Put, Delete };
// Receives each key range that a valid request may access, in both branches of a transaction.
using UseVisitor = std::function<void(Use, const KeyRange&)>;
void for_each_use(const RangeRequest& request, const UseVisitor& visit);
void for_each_use(const PutRequest& request, const UseVisitor& visit);
void for_each_use(const DeleteRangeRequest& request, const UseVisitor& visit);
void for_each_use(const TxnRequest& request, const UseVisitor& visit);

}  // namespace asterias::etcd
