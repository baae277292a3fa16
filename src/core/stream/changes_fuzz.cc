// The values of the stream, which come from a store or another site. The first byte is the type.
#include <cstdlib>
#include <tuple>

#include "core/stream/readers.h"
#include "core/stream/rows.h"
#include "core/stream/types.h"

namespace asterias::stream {
namespace {

template <typename T>
Result<T> round_trip(const Bytes& bytes) {
    auto value = decode<T>(bytes);
    if (value && decode<T>(encode(*value)) != *value) std::abort();
    return value;
}

void try_bytes(uint8_t kind, const Bytes& bytes) {
    if (kind == 0) std::ignore = round_trip<Moment>(bytes);
    if (kind == 1) std::ignore = round_trip<Slice>(bytes);
    if (kind == 2) std::ignore = round_trip<Readers>(bytes);
    if (kind != 3) return;
    if (const auto run = round_trip<Run>(bytes))
        for (const Effects& effects : run->effects)
            std::ignore = writes_of(run->group, effects.payload);
}

}  // namespace
}  // namespace asterias::stream

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    if (size == 0) return 0;
    asterias::stream::try_bytes(
        data[0] % 4, asterias::Bytes::copy({reinterpret_cast<const char*>(data) + 1, size - 1}));
    return 0;
}
