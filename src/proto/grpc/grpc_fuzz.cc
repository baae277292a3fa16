// Bytes of a client, in pieces, to a server that sends each message back.
#include <map>

#include "base/check.h"
#include "proto/grpc/framing.h"
#include "proto/grpc/transport.h"

using namespace asterias;
using namespace asterias::grpc;

namespace {

void echo(Transport& transport, const Event& event, std::map<StreamId, MessageReader>& calls) {
    if (event.kind == Event::Kind::Head) {
        const bool is_json = event.head.path.starts_with("/v3");
        const bool is_new =
            calls.try_emplace(event.stream, is_json ? Encoding::Json : Encoding::Protobuf, 1000)
                .second;
        CHECK(is_new, "a stream has one head");
        return transport.begin(event.stream, {});
    }
    const auto call = calls.find(event.stream);
    if (call == calls.end()) return;
    call->second.add(event.data.view());
    transport.consume(event.stream, event.data.size());
    auto next = call->second.next();
    for (; next && *next; next = call->second.next())
        transport.send(event.stream, **next);
    if (next && event.kind == Event::Kind::Data) return;
    transport.finish(event.stream, trailers_of(next ? Status() : next.error()));
    calls.erase(call);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    const Bytes all = Bytes::copy({reinterpret_cast<const char*>(bytes), size});
    const auto transport = is_http2(all.view()).value_or(false) ? make_http2() : make_http1(1000);
    std::map<StreamId, MessageReader> calls;
    Chain out;
    for (size_t at = 0, end = 0; end < size && !transport->is_over();) {
        end = std::min(size, end + 1 + size % 61);
        at += transport->receive(all.slice(at, end - at));
        CHECK(at <= end, "a transport takes only what it was shown");
        for (const Event& event : transport->take_events())
            echo(*transport, event, calls);
        transport->write(out, 4096);
    }
    return 0;
}
