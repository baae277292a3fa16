// The bytes are a file of definitions.
#include "base/check.h"
#include "facet/definitions/definitions.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias;
    const auto entries =
        definitions::read(Bytes::copy({reinterpret_cast<const char*>(data), size}), {});
    for (const definitions::Entry& entry : entries.value_or(std::vector<definitions::Entry>()))
        CHECK(entry.command.empty() != entry.reason.empty(), "an entry has a command or a reason");
    return 0;
}
