#include "sim/world/files/ledger.h"

#include <algorithm>

namespace asterias::sim {
namespace {

bool is_explained(const FileLedger& ledger, const FileLedger::Read& read) {
    // The last beginning of a write that the read has to see.
    std::optional<Duration> newest;
    for (const FileLedger::Write& write : ledger.writes)
        if (write.key == read.key && write.acknowledged && *write.acknowledged < read.began)
            newest = std::max(newest.value_or(write.began), write.began);
    if (!newest && read.etag.empty()) return true;
    return std::ranges::any_of(ledger.writes, [&](const FileLedger::Write& write) {
        return write.key == read.key && write.etag == read.etag && !write.is_refused &&
               write.began <= read.ended && (!write.acknowledged || write.acknowledged >= newest);
    });
}

}  // namespace

std::optional<std::string> FileLedger::judge(const std::vector<std::string>& arrivals) const {
    for (const Read& read : reads)
        if (!is_explained(*this, read))
            return "a read of " + read.key + " at " + std::to_string(read.began / milliseconds(1)) +
                   " ms has found " + (read.etag.empty() ? "no object" : read.etag) +
                   ", which is stale or was refused";
    for (const Write& write : writes) {
        const auto count = std::ranges::count(arrivals, write.etag);
        if (!write.etag.empty() &&
            (count > (write.is_refused ? 0 : 1) || (write.acknowledged && count == 0)))
            return "the upload " + write.etag + " has " + std::to_string(count) + " arrivals";
    }
    return std::nullopt;
}

}  // namespace asterias::sim
