#include "lab/world/settings.h"

#include <algorithm>
#include <charconv>
#include <cstdio>

#include "lab/world/report.h"

namespace asterias::lab {
namespace {

constexpr double kShareMax = 0.9;

struct FaultName {
    std::string_view name, synonym;
    double Faults::* share;
};
constexpr FaultName kFaults[] = {
    {"crash", "kill", &Faults::crash},        {"cut", "partition", &Faults::cut},
    {"churn", "restart", &Faults::churn},     {"loss", "drop", &Faults::loss},
    {"duplicate", "dup", &Faults::duplicate}, {"reorder", "delay", &Faults::reorder},
};

std::vector<std::string> words_of(std::string_view text) {
    std::vector<std::string> words;
    for (size_t begin = 0; begin < text.size();) {
        const size_t end = std::min(text.find_first_of(", /", begin), text.size());
        if (end > begin) words.push_back(lower_case(text.substr(begin, end - begin)));
        begin = end + 1;
    }
    return words;
}

Result<double> parse_share(const std::string& name, std::string_view text) {
    double share = -1;
    const std::string_view unit(std::from_chars(text.begin(), text.end(), share).ptr, text.end());
    if (unit == "%") share /= 100;
    if ((unit.empty() || unit == "%") && share >= 0 && share <= kShareMax) return share;
    return fail(Errc::InvalidArgument,
                "--faults " + name + " takes a share from 0% to 90%, such as " + name + "=30% or " +
                    name + "=0.3, not '" + std::string(text) + "'");
}

}  // namespace

std::string lower_case(std::string_view text) {
    std::string lower(text);
    for (char& c : lower)
        if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
    return lower;
}

Result<Faults> parse_faults(std::string_view text, std::string_view allowed) {
    Faults faults;
    for (const std::string& word : words_of(text)) {
        const std::string name = word.substr(0, word.find_first_of("=:"));
        bool known = word == "none";
        for (const FaultName& fault : kFaults) {
            if (!allowed.contains(fault.name)) continue;
            if (name != fault.name && name != fault.synonym && name != "all") continue;
            faults.*fault.share = name == word
                                      ? kUsualFaults.*fault.share
                                      : TRY(parse_share(name, word.substr(name.size() + 1)));
            known = true;
        }
        if (known) continue;
        if (allowed.empty())
            return fail(Errc::InvalidArgument,
                        "this experiment takes no faults; leave out --faults");
        return fail(Errc::InvalidArgument, "this experiment has no fault '" + word +
                                               "'; it takes " + std::string(allowed) +
                                               ", all or none");
    }
    return faults;
}

std::string describe(const Faults& faults) {
    std::vector<std::string> words;
    for (const FaultName& fault : kFaults) {
        const double share = faults.*fault.share;
        char percent[32] = "";
        if (share != kUsualFaults.*fault.share)
            std::snprintf(percent, sizeof percent, "=%g%%", 100 * share);
        if (share > 0) words.push_back(std::string(fault.name) + percent);
    }
    return words.empty() ? "none" : joined(words, ",");
}

Result<uint64_t> parse_count(std::string_view option, std::string_view text) {
    std::string digits = lower_case(text);
    if (digits.size() > 1 && digits.ends_with('k')) digits.replace(digits.size() - 1, 1, ",000");
    for (size_t tail = 4; tail < digits.size(); tail += 3)
        if (std::string_view(",_ ").contains(digits[digits.size() - tail]))
            digits.erase(digits.size() - tail, 1);
    uint64_t count = 0;
    const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), count);
    if (error == std::errc() && end == digits.data() + digits.size()) return count;
    return fail(Errc::InvalidArgument, std::string(option) +
                                           " takes a whole number, such as 5 or 10000, not '" +
                                           std::string(text) + "'");
}

Result<Quorums> parse_quorums(std::string_view text, size_t members) {
    std::vector<uint32_t> numbers;
    for (const std::string& word : words_of(text)) {
        const uint64_t number = parse_count("", word).value_or(0);
        numbers.push_back(number <= members ? static_cast<uint32_t>(number) : 0);
    }
    if (numbers.size() == 3 && std::ranges::min(numbers) > 0 &&
        std::ranges::max(numbers) == numbers[0])
        return Quorums{numbers[0], numbers[1], numbers[2]};
    return fail(Errc::InvalidArgument,
                "--quorum takes N,R,W such as 3,2,2, with R and W from 1 to N, and N at most the " +
                    std::to_string(members) + " members, not '" + std::string(text) + "'");
}

}  // namespace asterias::lab
