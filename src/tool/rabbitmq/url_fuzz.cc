// The bytes are a URL.
#include "tool/rabbitmq/topology.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    std::ignore =
        asterias::app::from_rabbitmq::Url::parse({reinterpret_cast<const char*>(data), size});
    return 0;
}
