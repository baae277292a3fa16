// Bytes as a request in both encodings. What is accepted is the same after the other encoding.
#include "base/check.h"
#include "proto/etcd/requests.h"
#include "proto/etcd/services.h"

using namespace asterias;
using namespace asterias::etcd;

namespace {

template <Message M>
void read_as(const Bytes& bytes) {
    if (const auto message = decode<M>(bytes)) {
        const auto again = from_json<M>(Bytes::copy(to_json(*message)));  // JSON nests more deeply
        CHECK(!again || encode(*again) == encode(*message), "JSON loses nothing");
        if constexpr (requires { check(*message); }) void(check(*message).has_value());
    }
    if (const auto message = from_json<M>(bytes))
        CHECK(to_json(decode<M>(encode(*message)).value()) == to_json(*message),
              "protobuf loses nothing");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    const Bytes bytes = Bytes::copy({reinterpret_cast<const char*>(data), size});
    read_as<TxnRequest>(bytes);
    read_as<WatchRequest>(bytes);
    read_as<LeaseGrantRequest>(bytes);
    read_as<ProclaimRequest>(bytes);
    read_as<AlarmRequest>(bytes);
    read_as<Permission>(bytes);
    return 0;
}
