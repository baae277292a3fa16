// The bytes are a properties file, or the challenge of a login with SCRAM.
#include "tool/kafka/login.h"
#include "tool/kafka/tunnel.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias::app::from_kafka;
    const std::string_view text(reinterpret_cast<const char*>(data), size);
    std::ignore = ScramClient{"SCRAM-SHA-256", "user", "password", "nonce"}.answer(text);
    if (const auto file = read_properties(text))
        std::ignore = login_properties("kafka://host", {}, *file);
    return 0;
}
