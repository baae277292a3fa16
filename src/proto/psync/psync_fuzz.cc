// Any bytes behind PSYNC give the same snapshot, commands and offsets, however they are cut.
#include <cstdlib>

#include "proto/psync/psync_test_reading.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    using asterias::psync::Reading;
    const std::string_view sent(reinterpret_cast<const char*>(bytes), size);
    const Reading whole = Reading::of(sent, SIZE_MAX);
    for (const size_t piece_bytes : {1, 7, 41})
        if (Reading::of(sent, piece_bytes) != whole) std::abort();
    return 0;
}
