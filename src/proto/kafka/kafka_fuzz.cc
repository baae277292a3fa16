// The input is a request. Its correlation ID chooses which kinds of fields are read behind the
// header, so that the reader meets the shapes of all APIs.
#include "base/check.h"
#include "proto/kafka/frame.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias;
    kafka::Reader in(Bytes::copy({reinterpret_cast<const char*>(data), size}));
    const kafka::Header header = read_header(in);
    const bool is_flexible = (header.version & 1) != 0;
    in.set_flexible(is_flexible);
    for (auto kinds = static_cast<uint32_t>(header.correlation); kinds != 0; kinds >>= 2) {
        if (kinds % 4 == 0) in.tags();
        if (kinds % 4 == 1) CHECK(in.bytes().size() <= size, "bytes are a part of the input");
        if (kinds % 4 == 2) {
            const auto all = in.array([&in] { return in.array([&in] { return in.i32(); }); });
            CHECK(all.size() <= size, "an array is no longer than the input");
        }
        if (kinds % 4 != 3) continue;
        const std::optional<Bytes> text = in.nullable_text();
        kafka::Reader again(kafka::Writer(is_flexible).nullable_text(text).take(), is_flexible);
        CHECK(again.nullable_text() == text, "a text is read as it was written");
    }
    return 0;
}
