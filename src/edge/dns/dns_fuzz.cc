// Any bytes as a query. A response keeps its limit, and a strict reader takes it.
#include "base/check.h"
#include "edge/dns/zone_test_bench.h"
#include "proto/dns/message.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias;
    static const names::Directory kDirectory = edge_dns::sample_directory(100);
    const std::string_view message(reinterpret_cast<const char*>(data), size);
    edge_dns::Zone zone({.server = names::Ip::parse("10.0.0.53")});
    for (const bool is_over_tcp : {false, true}) {
        std::vector<uint8_t> room(is_over_tcp ? dns::kMessageBytesMax : 1232);
        const size_t bytes = zone.answer({message, &kDirectory, 1, is_over_tcp}, room).bytes;
        CHECK(bytes <= room.size(), "a response fits into its room");
        CHECK(bytes == 0 || dns::read_response({reinterpret_cast<const char*>(room.data()), bytes}),
              "a response is well formed");
    }
    std::ignore = dns::read_response(message);
    return 0;
}
