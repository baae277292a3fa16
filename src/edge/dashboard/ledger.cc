#include "edge/dashboard/ledger.h"

#include <algorithm>
#include <charconv>
#include <utility>
#include <vector>

namespace asterias::dashboard {

Verdict judge(std::span<const Fate> fates, std::span<const std::string> list) {
    Verdict verdict;
    std::vector<char> seen(fates.size());
    size_t previous = 0;
    for (const std::string& text : list) {
        size_t n = 0;
        std::from_chars(text.data(), text.data() + text.size(), n);
        const bool is_number = std::to_string(n) == text;
        if (is_number && n >= fates.size()) continue;
        if (!is_number || std::exchange(seen[n], 1) || fates[n] == Fate::Refused) {
            ++verdict.wrong;
        } else if (fates[n] == Fate::Acknowledged) {
            ++verdict.verified;
            verdict.wrong += n < std::exchange(previous, n);
        }
    }
    verdict.lost =
        static_cast<uint64_t>(std::ranges::count(fates, Fate::Acknowledged)) - verdict.verified;
    return verdict;
}

}  // namespace asterias::dashboard
