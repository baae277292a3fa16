// proto/etcd/services.h: the messages of etcd's services Auth, v3lock and v3election.
#pragma once

#include "proto/etcd/messages.h"

namespace asterias::etcd {

// The messages with which etcd's Auth service manages users and roles. The names of some fields
// differ in JSON, so messages of one shape stay apart. Threading: values.
struct AuthStatusResponse {
    static const Table kTable;
    Header header{};
    bool enabled = false;
};

// The request of UserGet, UserDelete and RoleAdd.
struct AuthNameRequest {
    static const Table kTable;
    Text name{};
};

// The request of RoleGet and RoleDelete.
struct AuthRoleRequest {
    static const Table kTable;
    Text role{};
};

struct UserAddOptions {
    static const Table kTable;
    bool no_password = false;
};

struct AuthUserAddRequest {
    static const Table kTable;
    Text name{}, password{};
    std::optional<UserAddOptions> options{};
    Text hashed_password{};
};

struct AuthUserChangePasswordRequest {
    static const Table kTable;
    Text name{}, password{}, hashed_password{};
};

struct AuthUserGrantRoleRequest {
    static const Table kTable;
    Text user{}, role{};
};

struct AuthUserRevokeRoleRequest {
    static const Table kTable;
    Text name{}, role{};
};

struct AuthUserListResponse {
    static const Table kTable;
    Header header{};
    std::vector<Text> users{};
};

// The response of UserGet and RoleList.
struct AuthRolesResponse {
    static const Table kTable;
    Header header{};
    std::vector<Text> roles{};
};

struct Permission {
    static const Table kTable;
    enum class Type : uint8_t { Read, Write, ReadWrite };
    Type type = Type::Read;
    Bytes key{}, range_end{};
};

struct AuthRoleGrantPermissionRequest {
    static const Table kTable;
    Text name{};
    std::optional<Permission> perm{};
};

struct AuthRoleRevokePermissionRequest {
    static const Table kTable;
    Text role{};
    Bytes key{}, range_end{};
};

struct AuthRoleGetResponse {
    static const Table kTable;
    Header header{};
    std::vector<Permission> perm{};
};

// The messages of etcd's services v3lock and v3election.
// Threading: values.
struct LockRequest {
    static const Table kTable;
    Bytes name{};
    int64_t lease = 0;
};

struct LockResponse {
    static const Table kTable;
    Header header{};
    Bytes key{};
};

struct UnlockRequest {
    static const Table kTable;
    Bytes key{};
};

struct LeaderKey {
    static const Table kTable;
    Bytes name{}, key{};
    int64_t rev = 0, lease = 0;  // `rev` is the revision that created the key
};

struct CampaignRequest {
    static const Table kTable;
    Bytes name{};
    int64_t lease = 0;
    Bytes value{};
};

struct CampaignResponse {
    static const Table kTable;
    Header header{};
    std::optional<LeaderKey> leader{};
};

// The request of Leader and Observe.
struct LeaderRequest {
    static const Table kTable;
    Bytes name{};
};

struct LeaderResponse {
    static const Table kTable;
    Header header{};
    std::optional<KeyValue> kv{};
};

struct ProclaimRequest {
    static const Table kTable;
    std::optional<LeaderKey> leader{};
    Bytes value{};
};

struct ResignRequest {
    static const Table kTable;
    std::optional<LeaderKey> leader{};
};

}  // namespace asterias::etcd
