// lab/world/settings.h: the conditions of an experiment, read from what a user has typed.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/result.h"

namespace asterias::lab {

// Shares from 0 to 1; 0 means that the fault does not happen.
struct Faults {
    double crash = 0, cut = 0, churn = 0;         // of the members
    double loss = 0, duplicate = 0, reorder = 0;  // of the messages

    bool any() const { return *this != Faults(); }
    bool operator==(const Faults&) const = default;
};

// The shares of faults that are named without one.
inline constexpr Faults kUsualFaults{
    .crash = 0.2, .cut = 0.4, .churn = 0.2, .loss = 0.05, .duplicate = 0.05, .reorder = 0.2};

struct Quorums {
    uint32_t n = 3, r = 2, w = 2;
};

struct Settings {
    size_t members = 0;
    uint64_t seed = 1;
    Faults faults;
    bool faults_named = false;  // also by "none"
    Quorums quorums;
    std::string commands;  // the text that `calm` judges
    bool record = false;
};

// "crash=30%,loss", "all" or "none". `allowed` lists the names that the experiment takes.
Result<Faults> parse_faults(std::string_view text, std::string_view allowed);
std::string describe(const Faults& faults);
// "10000", "10,000", "10_000" or "10k".
Result<uint64_t> parse_count(std::string_view option, std::string_view text);
// "3,2,2"
Result<Quorums> parse_quorums(std::string_view text, size_t members);
std::string lower_case(std::string_view text);

}  // namespace asterias::lab
