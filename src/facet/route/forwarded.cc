#include "facet/route/forwarded.h"

#include <algorithm>
#include <ranges>

#include "base/big_endian.h"
#include "base/text.h"
#include "facet/route/paths.h"
#include "proto/http/message.h"

namespace asterias::route {
namespace {

constexpr std::string_view kTextStart = "PROXY ";
constexpr size_t kLineBytesMax = 107;
constexpr std::string_view kSignature{"\r\n\r\n\0\r\nQUIT\n", 12};
constexpr size_t kFixedBytes = 16;
constexpr uint8_t kLocalCommand = 0x20, kProxyCommand = 0x21;
constexpr uint8_t kInet = 1, kInet6 = 2, kUnix = 3, kStream = 1, kDatagram = 2;

auto bad_header(std::string_view why) { return fail(Errc::InvalidArgument, std::string(why)); }

bool may_begin_with(std::string_view input, std::string_view start) {
    return start.starts_with(input.substr(0, start.size()));
}

std::optional<Endpoint> endpoint_in(std::string_view host, std::string_view port, bool is_v6) {
    const auto address = names::Ip::parse(host);
    const auto number = http::number_of(port);
    if (!address || host.contains(':') != is_v6 || !number || *number > UINT16_MAX)
        return std::nullopt;
    return Endpoint{*address, static_cast<uint16_t>(*number)};
}

Result<ProxyHeader> read_version_1(std::string_view input) {
    const size_t end = input.substr(0, kLineBytesMax).find('\n');
    if (end == input.npos && input.size() < kLineBytesMax) return ProxyHeader{};
    if (end == input.npos || input[end - 1] != '\r')
        return bad_header("its line does not end with CR LF within 107 bytes");
    std::string_view line = input.substr(kTextStart.size(), end - 1 - kTextStart.size());
    const std::string_view family = http::cut(line, " ");
    if (family == "UNKNOWN") return ProxyHeader{end + 1};
    if (family != "TCP4" && family != "TCP6")
        return bad_header("its protocol is not TCP4, TCP6 or UNKNOWN");
    const std::string_view from = http::cut(line, " ");
    const std::string_view to = http::cut(line, " ");
    const auto source = endpoint_in(from, http::cut(line, " "), family == "TCP6");
    const auto destination = endpoint_in(to, line, family == "TCP6");
    if (!source || !destination) return bad_header("it has an invalid address or port");
    return ProxyHeader{end + 1, Endpoints{*source, *destination}};
}

uint16_t big_endian_at(std::string_view bytes, size_t at) {
    return static_cast<uint16_t>(from_big_endian(bytes.substr(at, 2)));
}

Result<ProxyHeader> read_version_2(std::string_view input) {
    if (input.size() < kFixedBytes) return ProxyHeader{};
    const auto command = static_cast<uint8_t>(input[12]);
    const int family = static_cast<uint8_t>(input[13]) >> 4, transport = input[13] & 15;
    const size_t size = kFixedBytes + big_endian_at(input, 14);
    if (command != kLocalCommand && command != kProxyCommand)
        return bad_header("it has an unknown version or command");
    if (command == kProxyCommand && (family > kUnix || transport > kDatagram))
        return bad_header("it has an unknown address family or transport");
    if (input.size() < size) return ProxyHeader{};
    if (command == kLocalCommand || transport == 0 || (family != kInet && family != kInet6))
        return ProxyHeader{size};
    const size_t width = family == kInet ? 4 : 16;
    const std::string_view block = input.substr(kFixedBytes, size - kFixedBytes);
    if (block.size() < 2 * width + 4) return bad_header("it is too short for its addresses");
    return ProxyHeader{
        size, Endpoints{{names::Ip::of(block.substr(0, width)), big_endian_at(block, 2 * width)},
                        {names::Ip::of(block.substr(width, width)),
                         big_endian_at(block, 2 * width + 2)}}};
}

// Both addresses of a header have one family, so an IPv4 address beside an IPv6 one is mapped.
bool are_v4(const Endpoints& both) {
    return both.source.address.is_v4() && both.destination.address.is_v4();
}

std::string version_1_of(const std::optional<Endpoints>& both) {
    std::string line(kTextStart);
    if (!both) return line + "UNKNOWN\r\n";
    const bool is_v4 = are_v4(*both);
    line += is_v4 ? "TCP4" : "TCP6";
    for (const names::Ip& address : {both->source.address, both->destination.address})
        line.append(!is_v4 && address.is_v4() ? " ::ffff:" : " ").append(address.text());
    for (const uint16_t port : {both->source.port, both->destination.port})
        line.append(" ").append(std::to_string(port));
    return line + "\r\n";
}

std::string version_2_of(const std::optional<Endpoints>& both) {
    std::string out(kSignature);
    if (!both) return out.append(1, static_cast<char>(kLocalCommand)).append(3, '\0');
    const size_t width = are_v4(*both) ? 4 : 16;
    out += {static_cast<char>(kProxyCommand),
            static_cast<char>((width == 4 ? kInet : kInet6) << 4 | kStream)};
    out += big_endian(2 * width + 4, 2);
    for (const names::Ip& address : {both->source.address, both->destination.address})
        out.append(address.bytes.end() - width, address.bytes.end());
    out += big_endian(both->source.port, 2);
    out += big_endian(both->destination.port, 2);
    return out;
}

constexpr std::string_view kForwardedFamily = "x-forwarded-";

// The zone in "fe80::7%eth0" names an interface of the balancer, and means nothing here.
std::optional<names::Ip> address_in(std::string_view text) {
    const std::string_view address = text.substr(0, text.find('%'));
    return names::Ip::parse(address.contains(':') ? address : text);
}

// Parses "10.0.0.7", "10.0.0.7:80", "fd00::7", "[fd00::7]" and "[fd00::7]:80". A port that is no
// number is obfuscated (RFC 7239, section 6.3).
std::optional<Endpoint> node_in(std::string_view text) {
    if (const auto bare = address_in(text)) return Endpoint{*bare};
    const bool has_brackets = text.starts_with('[');
    if (has_brackets) text.remove_prefix(1);
    const auto address = address_in(http::cut(text, has_brackets ? "]" : ":"));
    if (!address) return std::nullopt;
    if (text.starts_with(':')) text.remove_prefix(1);
    const uint64_t port = http::number_of(text).value_or(0);
    return Endpoint{*address, static_cast<uint16_t>(port > UINT16_MAX ? 0 : port)};
}

std::optional<bool> is_encrypted_scheme(std::string_view scheme) {
    if (http::is_named(scheme, "https") || http::is_named(scheme, "wss")) return true;
    if (http::is_named(scheme, "http") || http::is_named(scheme, "ws")) return false;
    return std::nullopt;
}

// A comma always separates, even in quotes. Otherwise a client could open a quotation that hides
// the element which the balancer appends.
std::vector<std::string_view> entries_of(const http::Message& request, std::string_view name) {
    std::vector<std::string_view> all;
    for (const http::Field& field : request.fields)
        if (http::is_named(field.name, name))
            std::ranges::copy(http::items_of(field.value), std::back_inserter(all));
    return all;
}

std::string_view last_entry_of(const http::Message& request, std::string_view name) {
    const auto all = entries_of(request, name);
    return all.empty() ? std::string_view() : all.back();
}

// Returns the value of a parameter in an element of Forwarded. A balancer may copy a client's Host
// into the element, so a semicolon in quotes does not separate.
std::string_view parameter_of(std::string_view element, std::string_view name) {
    while (!element.empty()) {
        const std::string_view own = http::trimmed(http::cut(element, "="));
        const bool is_quoted = element.starts_with('"');
        if (is_quoted) element.remove_prefix(1);
        const std::string_view value = http::cut(element, is_quoted ? "\"" : ";");
        if (is_quoted) http::cut(element, ";");
        if (http::is_named(own, name)) return http::trimmed(value);
    }
    return {};
}

void append_entry(std::string& list, std::string_view entry) {
    list.append(list.empty() ? "" : ", ").append(entry);
}

// Sets the client and the hops. Returns the position of the client's entry, or the number of
// entries if the last one has no valid address.
size_t follow_hops(const std::vector<std::string_view>& entries, ForwardedBy header,
                   const TrustedNetworks& trusted, Relay& relay) {
    std::vector<names::Ip> hops;
    for (const std::string_view entry : std::views::reverse(entries)) {
        const auto node =
            node_in(header == ForwardedBy::Forwarded ? parameter_of(entry, "for") : entry);
        if (!node) break;
        relay.client = node;
        hops.push_back(node->address);
        if (!trusted.has(node->address)) break;
    }
    for (const names::Ip& hop : std::views::reverse(hops))
        append_entry(relay.hops, hop.text());
    return entries.size() - hops.size();
}

void read_forwarded(const http::Message& request, const TrustedNetworks& trusted, Relay& relay) {
    const auto entries = entries_of(request, "forwarded");
    if (entries.empty()) return;
    const size_t first =
        std::min(follow_hops(entries, ForwardedBy::Forwarded, trusted, relay), entries.size() - 1);
    relay.is_encrypted = is_encrypted_scheme(parameter_of(entries[first], "proto"));
    relay.host = parameter_of(entries[first], "host");
    for (size_t i = first; i < entries.size(); ++i)
        append_entry(relay.elements, entries[i]);
}

void read_x_forwarded(const http::Message& request, const TrustedNetworks& trusted, Relay& relay) {
    follow_hops(entries_of(request, "x-forwarded-for"), ForwardedBy::XForwarded, trusted, relay);
    relay.is_encrypted = is_encrypted_scheme(last_entry_of(request, "x-forwarded-proto"));
    relay.host = last_entry_of(request, "x-forwarded-host");
    relay.prefix = last_entry_of(request, "x-forwarded-prefix");
    for (const http::Field& field : request.fields) {
        if (!http::is_named(field.name.substr(0, kForwardedFamily.size()), kForwardedFamily))
            continue;
        const std::string rest = http::lower(field.name.substr(kForwardedFamily.size()));
        if (rest != "for" && rest != "proto" && rest != "host" && rest != "prefix" &&
            !rest.contains('_'))
            relay.others.emplace_back(field.name, field.value);
    }
}

}  // namespace

Result<ProxyHeader> read_proxy_header(std::string_view input) {
    if (may_begin_with(input, kSignature)) return read_version_2(input);
    if (may_begin_with(input, kTextStart)) return read_version_1(input);
    return bad_header("the connection begins with other data");
}

std::string proxy_header(ProxyProtocol version, const std::optional<Endpoints>& endpoints) {
    return version == ProxyProtocol::V1 ? version_1_of(endpoints) : version_2_of(endpoints);
}

Result<TrustedNetworks> TrustedNetworks::parse(std::string_view text) {
    TrustedNetworks all;
    if (text == "none") return all;
    for (const std::string_view entry : http::items_of(text)) {
        const auto network = names::Network::parse(entry);
        if (!network)
            return fail(Errc::InvalidArgument,
                        "takes none, or networks such as 10.0.0.0/24,fd00::7, not '" +
                            without_controls(entry) + "'");
        all.networks_.push_back(*network);
    }
    return all;
}

bool TrustedNetworks::has(const names::Ip& address) const {
    return std::ranges::any_of(networks_, [&](const auto& one) { return one.has(address); });
}

bool TrustedNetworks::has(std::string_view address) const {
    if (networks_.empty()) return false;
    const auto parsed = names::Ip::parse(address);
    return parsed && has(*parsed);
}

void Relay::add_hop(std::string_view address) {
    append_entry(hops, address);
    if (elements.empty()) return;
    const bool is_v6 = address.contains(':');
    elements.append(is_v6 ? ", for=\"[" : ", for=").append(address).append(is_v6 ? "]\"" : "");
}

Relay relay_of(const http::Message& request, ForwardedBy header, const TrustedNetworks& trusted) {
    Relay relay;
    header == ForwardedBy::Forwarded ? read_forwarded(request, trusted, relay)
                                     : read_x_forwarded(request, trusted, relay);
    if (!is_host(relay.host)) relay.host.clear();
    if (!relay.prefix.starts_with('/')) relay.prefix.clear();
    if (relay.prefix.ends_with('/')) relay.prefix.pop_back();
    return relay;
}

}  // namespace asterias::route
