// proto/policy/values.h: the numbers, dates and addresses that conditions compare.
// Threading: values and pure functions.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string_view>

namespace asterias::policy {

std::optional<double> number_in(std::string_view text);
// Reads seconds since 1970, or a date of ISO 8601 such as 2030-01-31 or 2030-01-31T12:00:00+01:00.
std::optional<double> second_in(std::string_view text);

// An IPv4 or IPv6 address, of which only the first `bits` count.
struct Network {
    std::array<uint8_t, 16> bytes{};  // IPv4 is mapped to ::ffff:a.b.c.d
    size_t bits = 128;

    // Reads an address with an optional prefix length, such as 10.0.0.0/8.
    static std::optional<Network> parse(std::string_view text);
    bool contains(const Network& address) const;
    // Returns true if the network is so large that S3 counts it as the public.
    bool is_vast() const;
};

}  // namespace asterias::policy
