// proto/kafka/operations.h: the bits by which a response tells what its user may do.
#pragma once

#include <cstdint>

namespace asterias::kafka {

enum class AclOperation : uint8_t {
    Read = 3,
    Write = 4,
    Create = 5,
    Delete = 6,
    Alter = 7,
    Describe = 8,
    DescribeConfigs = 10,
    AlterConfigs = 11,
    IdempotentWrite = 12,
};

// Only for a client that has not asked for them. kafka-python fails if it gets this otherwise.
inline constexpr int32_t kOperationsOmitted = INT32_MIN;

constexpr int32_t bit_if(bool is_allowed, AclOperation operation) {
    return is_allowed ? 1 << static_cast<int>(operation) : 0;
}

}  // namespace asterias::kafka
