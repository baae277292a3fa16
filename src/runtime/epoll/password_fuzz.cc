// The text of a stored password hash: what is accepted means the same when it is written again.
#include <cstdint>

#include "base/check.h"
#include "runtime/epoll/password.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias::runtime;
    const auto hash = parse_stored_hash({reinterpret_cast<const char*>(data), size});
    if (!hash) return 0;
    const auto again = parse_stored_hash(describe(*hash));
    CHECK(again && describe(*again) == describe(*hash), "a hash is written as it is read");
    if (hash->imported.starts_with("rabbitmq-") || hash->imported.starts_with("$6$"))
        matches(*hash, "secret");
    return 0;
}
