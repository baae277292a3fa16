#include "facet/names/address.h"

#include <algorithm>
#include <charconv>
#include <ranges>

#include "base/ascii.h"
#include "base/text.h"
#include "facet/names/path.h"
#include "wire/text.h"

namespace asterias::names {
namespace {

constexpr size_t kMappedBytes = 12, kGroups = 8;
constexpr std::array<uint8_t, kMappedBytes> kMapped{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xFF, 0xFF};

// Other programs read a decimal number with a leading zero as an octal one, so it is refused.
std::optional<unsigned> digits_of(std::string_view text, int base, unsigned most) {
    const auto number = to_number<unsigned>(text, base);
    const bool is_padded = base == 10 && text.size() > 1 && text[0] == '0';
    return text.size() > 4 || is_padded || number > most ? std::nullopt : number;
}

bool append_dotted(std::string_view text, std::string& raw) {
    if (std::ranges::count(text, '.') != 3) return false;
    for (const auto part : std::views::split(text, '.')) {
        const auto number = digits_of(std::string_view(part), 10, 255);
        if (!number) return false;
        raw += static_cast<char>(*number);
    }
    return true;
}

bool append_groups(std::string_view text, bool is_last, std::string& raw) {
    for (const auto part : std::views::split(text, ':')) {
        const std::string_view group(part);
        if (is_last && group.end() == text.end() && group.contains('.'))
            return append_dotted(group, raw);
        const auto number = digits_of(group, 16, 0xFFFF);
        if (!number) return false;
        raw += {static_cast<char>(*number >> 8), static_cast<char>(*number)};
    }
    return true;
}

}  // namespace

std::optional<Ip> Ip::parse(std::string_view text) {
    std::string front, back;
    if (!text.contains(':'))
        return append_dotted(text, front) ? std::optional(of(front)) : std::nullopt;
    const size_t gap = text.find("::");
    const bool has_gap = gap != text.npos;
    if (!append_groups(text.substr(0, gap), !has_gap, front) ||
        (has_gap && !append_groups(text.substr(gap + 2), true, back)))
        return std::nullopt;
    const size_t given = front.size() + back.size();
    if (has_gap ? given >= 2 * kGroups : given != 2 * kGroups) return std::nullopt;
    return of(front + std::string(2 * kGroups - given, '\0') + back);
}

Ip Ip::of(std::string_view raw) {
    Ip made;
    std::ranges::copy(kMapped, made.bytes.begin());
    std::ranges::copy(raw, made.bytes.end() - raw.size());
    return made;
}

bool Ip::is_v4() const { return std::equal(kMapped.begin(), kMapped.end(), bytes.begin()); }

bool Ip::is_loopback() const {
    if (is_v4()) return bytes[kMappedBytes] == 127;
    return bytes.back() == 1 && std::ranges::count(bytes, 0) == 15;
}

bool Ip::is_unicast() const {
    if (is_v4()) return bytes[kMappedBytes] != 0 && bytes[kMappedBytes] < 224;
    return bytes[0] != 0xFF && *this != Ip();
}

std::string Ip::text() const {
    std::string text;
    if (is_v4()) {
        for (size_t i = kMappedBytes; i < bytes.size(); ++i)
            text += (text.empty() ? "" : ".") + std::to_string(bytes[i]);
        return text;
    }
    const auto group = [this](size_t i) { return bytes[2 * i] << 8 | bytes[2 * i + 1]; };
    size_t gap = kGroups, longest = 1;
    for (size_t i = 0, zeros = 0; i < kGroups; ++i) {
        zeros = group(i) == 0 ? zeros + 1 : 0;
        if (zeros > longest) gap = i + 1 - (longest = zeros);
    }
    for (size_t i = 0; i < kGroups; ++i) {
        if (i == gap) text += "::";
        if (i >= gap && i < gap + longest) continue;
        if (!text.empty() && text.back() != ':') text += ':';
        char digits[4];
        text.append(digits, std::to_chars(digits, std::end(digits), group(i), 16).ptr);
    }
    return text;
}

bool Network::has(const Ip& address) const {
    const size_t whole = bits / 8, rest = bits % 8;
    return address.is_v4() == first.is_v4() &&
           std::equal(first.bytes.begin(), first.bytes.begin() + whole, address.bytes.begin()) &&
           (rest == 0 || (first.bytes[whole] ^ address.bytes[whole]) >> (8 - rest) == 0);
}

std::optional<Network> Network::parse(std::string_view text) {
    const size_t slash = text.find('/');
    const auto first = Ip::parse(text.substr(0, slash));
    if (!first) return std::nullopt;
    if (slash == text.npos) return Network{*first, 128};
    const unsigned most = text.contains(':') ? 128 : 32;
    const auto bits = digits_of(text.substr(slash + 1), 10, most);
    if (!bits) return std::nullopt;
    return Network{*first, 128 - most + *bits};
}

Result<Networks> Networks::parse(std::string_view text, bool is_on_loopback) {
    if (text == "auto") text = is_on_loopback ? "127.0.0.0/8,::1" : "none";
    Networks networks;
    if (text == "none") return networks;
    for (const auto part : std::views::split(text, ',')) {
        const std::string_view entry = wire::strip(std::string_view(part));
        const auto range = Network::parse(entry);
        if (!range)
            return fail(Errc::InvalidArgument,
                        "takes auto, none, or networks such as 10.0.0.0/8,fd00::/8, not '" +
                            without_controls(entry) + "'");
        networks.ranges_.push_back(*range);
    }
    return networks;
}

bool Networks::allows(const Ip& address) const {
    // The last two entries are cloud metadata services outside the link-local ranges.
    static const Network kGuarded[] = {
        *Network::parse("127.0.0.0/8"),   *Network::parse("169.254.0.0/16"),
        *Network::parse("::1"),           *Network::parse("fe80::/10"),
        *Network::parse("fd00:ec2::254"), *Network::parse("100.100.100.200")};
    size_t bits_least = 0;
    for (const Network& guarded : kGuarded)
        if (guarded.has(address)) bits_least = guarded.bits;
    return address.is_unicast() && std::ranges::any_of(ranges_, [&](const Network& range) {
               return range.bits >= bits_least && range.has(address);
           });
}

Result<Owners> Owners::parse(std::string_view text) {
    Owners owners;
    if (text == "none") return owners;
    for (const auto part : std::views::split(text, ',')) {
        const std::string_view entry = wire::strip(std::string_view(part));
        const size_t sign = entry.find('=');
        const auto network = Network::parse(wire::strip(entry.substr(0, sign)));
        const std::string_view name = sign == entry.npos ? "" : wire::strip(entry.substr(sign + 1));
        if (!network || !is_name(name))
            return fail(Errc::InvalidArgument,
                        "takes none, or networks with the lower-case name of a service, such as "
                        "10.0.1.0/24=shop/web,10.0.0.0/8=operators, not '" +
                            without_controls(entry) + "'");
        owners.entries_.emplace_back(*network, name);
    }
    return owners;
}

std::vector<std::string_view> Owners::of(const Ip& address) const {
    std::vector<std::string_view> found;
    size_t bits = 0;
    for (const auto& [network, name] : entries_) {
        if (network.bits < bits || !network.has(address)) continue;
        if (std::exchange(bits, network.bits) < network.bits) found.clear();
        found.emplace_back(name);
    }
    return found;
}

}  // namespace asterias::names
