// Bytes of a client. The requests and the refusal do not depend on how the bytes are cut.
#include "base/check.h"
#include "proto/http/request_test_reader.h"

using namespace asterias;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    const std::string_view text(reinterpret_cast<const char*>(bytes), size);
    CHECK(http::read_all(text, size) == http::read_all(text, 1 + size % 7), "cuts do not matter");
    return 0;
}
