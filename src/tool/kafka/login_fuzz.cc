// The bytes are a properties file.
#include "tool/kafka/login.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias::app::from_kafka;
    if (const auto file = read_properties({reinterpret_cast<const char*>(data), size}))
        std::ignore = login_properties("kafka://host", {}, *file);
    return 0;
}
