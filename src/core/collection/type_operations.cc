#include "core/collection/type_operations.h"

#include <algorithm>

namespace asterias::kv {

uint64_t sampled_bytes(Run& run, const Record& record, Space space,
                       uint64_t (*apart)(const Bytes& value)) {
    constexpr size_t kReadMost = 100'000, kReadBytesMost = 32 * 1024 * 1024;
    const Bytes prefix = element_prefix(space, run.keys[0], spread_id(record));
    std::vector<uint64_t> sizes;
    uint64_t all = 0, read = 0;
    bool whole = true;
    for_each(run.elements, next_key(prefix), after_prefix(prefix), [&](const Pair& pair) {
        sizes.push_back(counted_bytes(pair.key.view(), pair.value.size()) +
                        (apart ? apart(pair.value) : 0));
        all += sizes.back();
        read += pair.value.size();
        return whole = sizes.size() < kReadMost && read < kReadBytesMost;
    });
    if (whole || sizes.size() >= spread_size(record)) return all;
    const auto median = sizes.begin() + static_cast<std::ptrdiff_t>(sizes.size() / 2);
    std::ranges::nth_element(sizes, median);
    return all + *median * (spread_size(record) - sizes.size());
}

uint64_t member_bytes(Run& run, const Record& record) {
    return sampled_bytes(run, record, Space::Elements) + sampled_bytes(run, record, Space::Order);
}

}  // namespace asterias::kv
