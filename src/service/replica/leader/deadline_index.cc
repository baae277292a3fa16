#include "service/replica/leader/deadline_index.h"

#include <algorithm>

#include "core/store/indexes/deadlines.h"

namespace asterias::replica {
namespace {

// 0: none, or it would have to be read from disk.
int64_t deadline_in_memory(Group& group, Overlay& overlay, const Bytes& key) {
    if (const auto known = overlay.find(key)) return kv::due_of(known->value.view());
    const auto head = [](std::string_view value) {
        return Bytes::copy(value.substr(0, kv::kRecordHeadBytes));
    };
    const auto got = group.parts.engine.try_get_part(key.view(), head);
    const auto* found = std::get_if<Bytes>(&got);
    return found ? kv::due_of(found->view()) : 0;
}

}  // namespace

void forget_deadlines(Group& group, Overlay& overlay, const std::vector<Bytes>& keys,
                      const std::vector<const kv::Record*>& records,
                      std::vector<kv::Write>& writes) {
    using Due = std::pair<std::string_view, int64_t>;
    std::vector<Due> known;
    for (size_t i = 0; i < records.size(); ++i)
        if (records[i] && kv::due_of(*records[i]))
            known.emplace_back(keys[i].view(), kv::due_of(*records[i]));
    std::ranges::sort(known);
    for (size_t i = 0, n = writes.size(); i < n; ++i) {
        const kv::Write& write = writes[i];
        if (write.key[0] != static_cast<uint8_t>(kv::Space::Data) || !write.until.empty()) continue;
        const int64_t now = kv::due_of(write.record.view());
        int64_t before = 0;
        const auto at = std::ranges::lower_bound(known, write.key.view(), {}, &Due::first);
        if (at != known.end() && at->first == write.key.view())
            before = at->second;
        else if (now && records.empty())  // a blind SET that may prolong a session
            before = deadline_in_memory(group, overlay, write.key);
        if (before && before != now)
            writes.push_back({kv::deadline_key(group.id(), before, write.key), {}});
    }
}

}  // namespace asterias::replica
