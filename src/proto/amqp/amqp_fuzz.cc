// The input is read as frames, as properties and as the JSON of a table.
#include "base/check.h"
#include "proto/amqp/frame.h"
#include "proto/amqp/table.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias;
    const Bytes input = Bytes::copy({reinterpret_cast<const char*>(data), size});
    for (size_t at = 0;;) {
        const auto frame = amqp::read_frame(input, at, amqp::kFrameBytesMin);
        if (!frame || !frame->is_whole) break;
        at += frame->bytes;
    }
    if (const auto properties = amqp::Properties::read(input)) {
        CHECK(properties->write() == input, "properties are written as they were read");
        std::ignore = properties->to_json();
    }
    if (const auto table = amqp::table_from_json(input))
        CHECK(amqp::is_table(*table), "JSON becomes a table that clients can read");
    std::ignore = amqp::fingerprint_of(input);
    return 0;
}
