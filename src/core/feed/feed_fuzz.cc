// Messages of the subscription channel, and the records of a history.
#include <cstdlib>

#include "core/feed/history.h"
#include "core/feed/messages.h"

using namespace asterias;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    const Bytes data = Bytes::copy({reinterpret_cast<const char*>(bytes), size});
    if (const auto message = feed::decode_message(data))
        if (feed::decode_message(encode(*message)) != *message) std::abort();
    if (const auto state = feed::decode_state(data))
        if (feed::decode_state(encode(*state)) != *state) std::abort();
    if (const auto events = feed::decode_record(data); events && events->size() > size)
        std::abort();
    return 0;
}
