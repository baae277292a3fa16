// proto/kafka/operations.h: the bits by which a response tells what its user may do.
#pragma once

#include <cstdint>

namespace asterias::kafka {

// Only for a client that has not asked for them. kafka-python fails if it gets this otherwise.
inline constexpr int32_t kOperationsOmitted = INT32_MIN;

}  // namespace asterias::kafka
