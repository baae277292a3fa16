#include "proto/policy/values.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <ranges>
#include <string>

#include "base/ascii.h"

namespace asterias::policy {
namespace {

constexpr std::string_view kMappedStart{"\0\0\0\0\0\0\0\0\0\0\xFF\xFF", 12};
constexpr size_t kMappedBits = 96;

bool is_ipv4(const Network& network) {
    return network.bits >= kMappedBits &&
           std::equal(kMappedStart.begin(), kMappedStart.end(), network.bytes.begin(),
                      [](char a, uint8_t b) { return static_cast<uint8_t>(a) == b; });
}

std::optional<std::string> ipv4_bytes(std::string_view text) {
    std::string bytes;
    for (const auto part : std::views::split(text, '.')) {
        const auto byte = to_number<uint8_t>(std::string_view(part));
        if (!byte) return std::nullopt;
        bytes += static_cast<char>(*byte);
    }
    return bytes.size() == 4 ? std::optional(bytes) : std::nullopt;
}

// Reads the groups on one side of "::".
std::optional<std::string> group_bytes(std::string_view text) {
    std::string bytes;
    for (const auto part : std::views::split(text, ':')) {
        const std::string_view group(part);
        if (const auto number = to_number<uint16_t>(group, 16))
            bytes += {static_cast<char>(*number >> 8), static_cast<char>(*number)};
        else if (const auto mapped = ipv4_bytes(group))
            bytes += *mapped;
        else
            return std::nullopt;
    }
    return bytes;
}

std::optional<std::string> address_bytes(std::string_view text) {
    if (!text.contains(':')) {
        const auto bytes = ipv4_bytes(text);
        return bytes ? std::optional(std::string(kMappedStart) + *bytes) : std::nullopt;
    }
    const size_t gap = text.find("::");
    if (gap == std::string_view::npos) return group_bytes(text);
    const auto left = group_bytes(text.substr(0, gap)), right = group_bytes(text.substr(gap + 2));
    if (!left || !right || left->size() + right->size() > 14) return std::nullopt;
    return *left + std::string(16 - left->size() - right->size(), '\0') + *right;
}

// Takes `before` and then a number of exactly so many digits from the front of the text.
std::optional<unsigned> take_digits(std::string_view& text, std::string_view before, size_t count) {
    if (!text.starts_with(before) || text.size() < before.size() + count) return std::nullopt;
    const auto number = to_number<unsigned>(text.substr(before.size(), count));
    if (number) text.remove_prefix(before.size() + count);
    return number;
}

// Reads "T12:00:00.000+01:00" as the seconds since midnight in UTC.
std::optional<double> time_of_day_in(std::string_view text) {
    const auto hour = take_digits(text, "T", 2), minute = take_digits(text, ":", 2);
    const unsigned second = take_digits(text, ":", 2).value_or(0);
    if (!hour || !minute || *hour > 23 || *minute > 59 || second > 60) return std::nullopt;
    if (take_prefix(text, "."))
        text.remove_prefix(std::min(text.find_first_not_of("0123456789"), text.size()));
    const double local = *hour * 3600 + *minute * 60 + second;
    if (text.empty() || text == "Z") return local;
    const bool is_ahead = text.starts_with('+');
    const auto hours = take_digits(text, is_ahead ? "+" : "-", 2);
    const auto minutes = take_digits(text, ":", 2);
    if (!hours || !minutes || !text.empty()) return std::nullopt;
    return local + (is_ahead ? -60.0 : 60.0) * (*hours * 60 + *minutes);
}

}  // namespace

std::optional<double> number_in(std::string_view text) {
    const auto number = to_number<double>(text);
    return number && std::isfinite(*number) ? number : std::nullopt;
}

std::optional<double> second_in(std::string_view text) {
    namespace chrono = std::chrono;
    if (const auto number = number_in(text)) return number;
    const auto year = take_digits(text, "", 4), month = take_digits(text, "-", 2),
               day = take_digits(text, "-", 2);
    if (!year || !month || !day) return std::nullopt;
    const chrono::year_month_day date{chrono::year(static_cast<int>(*year)), chrono::month(*month),
                                      chrono::day(*day)};
    const auto time = text.empty() ? std::optional(0.0) : time_of_day_in(text);
    if (!date.ok() || !time) return std::nullopt;
    return 86'400.0 * static_cast<double>(chrono::sys_days(date).time_since_epoch().count()) +
           *time;
}

std::optional<Network> Network::parse(std::string_view text) {
    const size_t slash = text.find('/');
    const auto bytes = address_bytes(text.substr(0, slash));
    Network network;
    if (!bytes || bytes->size() != network.bytes.size()) return std::nullopt;
    std::ranges::copy(*bytes, network.bytes.begin());
    if (slash == std::string_view::npos) return network;
    const auto length = to_number<uint8_t>(text.substr(slash + 1));
    network.bits = length.value_or(0) + (text.contains(':') ? 0 : kMappedBits);
    return length && network.bits <= 128 ? std::optional(network) : std::nullopt;
}

bool Network::contains(const Network& address) const {
    for (size_t bit = 0; bit < bits; bit += 8) {
        const size_t ignored = 8 - std::min<size_t>(8, bits - bit);
        if ((bytes[bit / 8] ^ address.bytes[bit / 8]) >> ignored != 0) return false;
    }
    return is_ipv4(*this) == is_ipv4(address);
}

bool Network::is_vast() const { return bits < (is_ipv4(*this) ? kMappedBits + 8 : 32); }

}  // namespace asterias::policy
