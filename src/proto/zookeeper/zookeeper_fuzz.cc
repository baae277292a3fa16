// A request that was read can be written, and reads as the same request again.
#include "base/check.h"
#include "proto/zookeeper/packets.h"
#include "proto/zookeeper/sasl.h"
#include "proto/zookeeper/subject.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias;
    using namespace asterias::zookeeper;
    const Bytes input = Bytes::copy({reinterpret_cast<const char*>(data), size});
    read_handshake(input, From::Client);
    Reader(input).acl();
    distinguished_name(input.view());
    DigestResponse(input.view())
        .proofs([](std::string_view text) { return std::string(text); }, "");
    const auto request = read_request(input);
    if (!request) return 0;
    const std::string packet = packet_of(*request);
    const auto again = read_request(Bytes::copy(packet).suffix(kLengthBytes));
    CHECK(again && packet_of(*again) == packet, "a request survives being written");
    if (const std::string_view path = request->path.view(); is_valid_path(path))
        CHECK(child_of(parent_of(path), name_of(path)) == path, "a path is a parent and a name");
    return 0;
}
