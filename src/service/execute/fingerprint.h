// service/execute/fingerprint.h: requests that have a key instead of a number (Idempotency-Key).
// The key is their kv::ClientRequest::client, and their sequence is a hash of their content with
// this bit set. Such sequences have no order: a request is either the same again, or refused.
#pragma once

#include <cstdint>
#include <string_view>

namespace asterias::execute {

inline constexpr uint64_t kFingerprint = uint64_t{1} << 63;
// How long the result of such a request is kept at least.
inline constexpr int64_t kKeyLifeMs = int64_t{24} * 3600 * 1000;
inline constexpr std::string_view kKeyReused =
    "REUSED nothing was done: this Idempotency-Key was used for a different request. Give each "
    "request its own key";

}  // namespace asterias::execute
