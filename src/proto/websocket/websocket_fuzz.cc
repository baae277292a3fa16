// The bytes of a client: a request, and then frames. Frames that arrive byte by byte give the same
// result as frames that arrive at once.
#include "base/check.h"
#include "proto/websocket/websocket.h"

namespace asterias::websocket {
namespace {

void read_frames(std::string_view input) {
    FrameReader whole, split;
    BytesBuilder all, pieces;
    const size_t taken = whole.read(input, all);
    size_t at = 0;
    for (size_t end = 1; end <= input.size(); ++end)
        at += split.read(input.substr(at, end - at), pieces);
    CHECK(at == taken, "both ways consume the same bytes");
    CHECK(all.view() == pieces.view(), "both ways yield the same data");
    CHECK(whole.take_ping() == split.take_ping(), "both ways find the same ping");
    CHECK(whole.end().value_or(End()).why == split.end().value_or(End()).why, "both end alike");
}

void read_connection(std::string_view input) {
    constexpr std::array<std::string_view, 1> kProtocols{"mqtt"};
    size_t at = 0;
    const auto head = http::HeadScanner().next(input, at, 4096);
    http::Message request;
    if (!head || !*head || http::parse_request(**head, request)) return read_frames(input);
    const auto opening = read_opening(request, kProtocols);
    std::ignore = opening ? response_to(*opening, "digest") : response_to(opening.error());
    std::ignore = is_from_foreign_page(request, "https://shop.test");
    read_frames(input.substr(at));
}

}  // namespace
}  // namespace asterias::websocket

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    asterias::websocket::read_connection({reinterpret_cast<const char*>(data), size});
    return 0;
}
