// The section Site of the catalogue, tokens, and the messages between two sites.
#include <cstdlib>

#include "core/site/roles.h"

using namespace asterias;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    const Bytes data = Bytes::copy({reinterpret_cast<const char*>(bytes), size});
    if (const auto state = site::decode_state(data);
        state && site::word_of(state->role.phase).empty())
        std::abort();
    if (const auto token = site::read_token(data.view());
        token && !site::read_token(text_of(*token)))
        std::abort();
    if (const auto greeting = stream::decode<site::Greeting>(data)) {
        const site::State next = after_greeting({.secret = "secret"}, greeting->role, true);
        if (site::decode_state(encode(next)).value() != next) std::abort();
    }
    std::ignore = site::decode_reply(data);
    std::ignore = stream::decode<site::Request>(data);
    std::ignore = stream::decode<site::StreamCall>(data);
    std::ignore = stream::decode<site::Fitness>(data);
    std::ignore = stream::decode<site::Founding>(data);
    std::ignore = stream::decode<site::Moments>(data);
    std::ignore = stream::decode<site::StampedSlice>(data);
    return 0;
}
