// core/users/test_vocabulary.h: a few commands, for the tests and the fuzzer of this module.
#pragma once

#include "core/users/rights.h"

namespace asterias::users {

enum TestCommand : uint8_t { kGet, kSet, kSelect, kAcl, kAclSetUser, kAclWhoAmI };

inline Vocabulary test_vocabulary() {
    return {.commands = {{"get", 1 << kGet},
                         {"set", 1 << kSet},
                         {"select", 1 << kSelect},
                         {"acl", 7 << kAcl},
                         {"acl|setuser", 1 << kAclSetUser},
                         {"acl|whoami", 1 << kAclWhoAmI},
                         {"shutdown", 0}},
            .categories = {{"read", 1 << kGet}, {"write", 1 << kSet}, {"admin", 1 << kAclSetUser}},
            .edits_users = kAclSetUser};
}

}  // namespace asterias::users
