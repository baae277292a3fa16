#include "proto/etcd/services.h"

#include "proto/etcd/field.h"

namespace asterias::etcd {
namespace {

constexpr std::string_view kPermissionTypes[] = {"READ", "WRITE", "READWRITE"};

}  // namespace

ETCD_TABLE(AuthStatusResponse, ETCD_FIELD(1, header), ETCD_FIELD(2, enabled));
ETCD_TABLE(AuthNameRequest, ETCD_FIELD(1, name));
ETCD_TABLE(AuthRoleRequest, ETCD_FIELD(1, role));
ETCD_TABLE(UserAddOptions, ETCD_FIELD(1, no_password));
ETCD_TABLE(AuthUserAddRequest, ETCD_FIELD(1, name), ETCD_FIELD(2, password), ETCD_FIELD(3, options),
           field<&M::hashed_password>(4, "hashedPassword"));
ETCD_TABLE(AuthUserChangePasswordRequest, ETCD_FIELD(1, name), ETCD_FIELD(2, password),
           field<&M::hashed_password>(3, "hashedPassword"));
ETCD_TABLE(AuthUserGrantRoleRequest, ETCD_FIELD(1, user), ETCD_FIELD(2, role));
ETCD_TABLE(AuthUserRevokeRoleRequest, ETCD_FIELD(1, name), ETCD_FIELD(2, role));
ETCD_TABLE(AuthUserListResponse, ETCD_FIELD(1, header), ETCD_FIELD(2, users));
ETCD_TABLE(AuthRolesResponse, ETCD_FIELD(1, header), ETCD_FIELD(2, roles));
ETCD_TABLE(Permission, field<&M::type>(1, "permType", kPermissionTypes), ETCD_FIELD(2, key),
           ETCD_FIELD(3, range_end));
ETCD_TABLE(AuthRoleGrantPermissionRequest, ETCD_FIELD(1, name), ETCD_FIELD(2, perm));
ETCD_TABLE(AuthRoleRevokePermissionRequest, ETCD_FIELD(1, role), ETCD_FIELD(2, key),
           ETCD_FIELD(3, range_end));
ETCD_TABLE(AuthRoleGetResponse, ETCD_FIELD(1, header), ETCD_FIELD(2, perm));

ETCD_TABLE(LockRequest, ETCD_FIELD(1, name), ETCD_FIELD(2, lease));
ETCD_TABLE(LockResponse, ETCD_FIELD(1, header), ETCD_FIELD(2, key));
ETCD_TABLE(UnlockRequest, ETCD_FIELD(1, key));
ETCD_TABLE(LeaderKey, ETCD_FIELD(1, name), ETCD_FIELD(2, key), ETCD_FIELD(3, rev),
           ETCD_FIELD(4, lease));
ETCD_TABLE(CampaignRequest, ETCD_FIELD(1, name), ETCD_FIELD(2, lease), ETCD_FIELD(3, value));
ETCD_TABLE(CampaignResponse, ETCD_FIELD(1, header), ETCD_FIELD(2, leader));
ETCD_TABLE(LeaderRequest, ETCD_FIELD(1, name));
ETCD_TABLE(LeaderResponse, ETCD_FIELD(1, header), ETCD_FIELD(2, kv));
ETCD_TABLE(ProclaimRequest, ETCD_FIELD(1, leader), ETCD_FIELD(2, value));
ETCD_TABLE(ResignRequest, ETCD_FIELD(1, leader));

}  // namespace asterias::etcd
