#include "service/replica/modes/position.h"

#include <algorithm>

namespace asterias::replica {
namespace {
constexpr size_t kTalliedMax = 1024;  // entries
}

void WriteTally::note(LogIndex entry, uint64_t writes) {
    if (entries_.size() == kTalliedMax) entries_.pop_front();
    entries_.push_back({entry, writes_});
    writes_ += writes;
}

kv::Reply WriteTally::answer(const kv::Command& question) const {
    const LogIndex own(static_cast<uint64_t>(question.number2));
    if (entries_.empty() || own.next() < entries_.front().index) return kv::Reply::nil();
    const auto next = std::ranges::upper_bound(entries_, own, {}, &Entry::index);
    const uint64_t lacking = next == entries_.end() ? 0 : writes_ - next->writes_before;
    return kv::Reply::number(static_cast<int64_t>(lacking));
}

}  // namespace asterias::replica
