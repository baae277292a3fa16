// Any bytes are read as a pointer and as a contents row. What decodes must be consistent.
#include <cstdlib>

#include "engine/rocks/packs/format.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias;
    using namespace asterias::engine::packs;
    if (size > 16 * 1024) return 0;
    const Bytes input = Bytes::copy({reinterpret_cast<const char*>(data), size});
    if (const auto pointer = decode_pointer(input)) {
        const size_t last = (pointer->extent.bytes - 1) / kBlockBytes;
        if (pointer->checksums.size() != 4 * (last + 1)) std::abort();
        (void)pointer->matches(last, "x");
    }
    const auto listed = decode_contents({Bytes::copy(contents_key(7, 100)), input});
    uint64_t offset = 100;
    for (const Listed& one : listed.value_or(std::vector<Listed>())) {
        if (one.extent.pack != 7 || one.extent.offset != offset) std::abort();
        offset = one.extent.end();
    }
    return 0;
}
