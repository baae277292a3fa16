#include "facet/health/probe.h"

#include <ranges>

#include "base/ascii.h"
#include "proto/http/url.h"

namespace asterias::health {
namespace {

constexpr std::string_view kStatusNames[] = {"passing", "warning", "critical"};
constexpr size_t kHostBytesMost = 253, kLabelBytesMost = 63;

bool is_visible(std::string_view text) {
    return std::ranges::all_of(text, [](char c) { return c > ' ' && c < 127; });
}

// Escapes spaces and bytes beyond ASCII, as browsers do. Control characters stay.
std::string escaped_target(std::string_view text) {
    std::string out;
    for (const char& c : text)
        if (c == ' ' || static_cast<uint8_t>(c) > 127)
            out += '%' + to_hex(std::string_view(&c, 1));
        else
            out += c;
    return out;
}

}  // namespace

std::string_view name_of(Status status) { return kStatusNames[std::to_underlying(status)]; }

std::optional<Status> status_named(std::string_view name) {
    const auto* found = std::ranges::find(kStatusNames, name);
    if (found == std::end(kStatusNames)) return std::nullopt;
    return static_cast<Status>(found - kStatusNames);
}

std::string Probe::authority() const {
    return (host.contains(':') ? "[" + host + "]:" : host + ":") + std::to_string(port);
}

std::string Probe::text() const {
    if (kind == Kind::Tcp) return "TCP connect " + authority();
    if (kind == Kind::Grpc) return "gRPC check " + authority() + (path.empty() ? "" : "/") + path;
    return "HTTP " + method + (uses_tls ? " https://" : " http://") + authority() +
           path.substr(0, path.find('?'));  // a query may hold a secret
}

bool is_host_name(std::string_view text) {
    if (text.ends_with('.')) text.remove_suffix(1);
    const auto is_label = [](const auto& part) {
        return !part.empty() && part.size() <= kLabelBytesMost &&
               std::ranges::all_of(part, [](char c) {
                   c = lower_letter(c);
                   return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-' || c == '_';
               });
    };
    return text.size() <= kHostBytesMost &&
           text.find_first_not_of("0123456789", text.rfind('.') + 1) != text.npos &&
           std::ranges::all_of(std::views::split(text, '.'), is_label);
}

bool set_authority(Probe& probe, std::string_view text, uint16_t usual_port) {
    const auto server = http::parse_authority(text, usual_port);
    if (!server || !is_visible(text)) return false;
    probe.host = server->host;
    probe.port = server->port;
    return probe.host.size() <= kHostBytesMost && !probe.host.contains('@');
}

bool set_url(Probe& probe, std::string_view text) {
    const auto url = http::Url::split(text.substr(0, text.find('#')));
    if (!url || url->login) return false;
    const std::string scheme = lower_case(url->scheme);
    if (scheme != "http" && scheme != "https") return false;
    probe.uses_tls = scheme == "https";
    probe.path = (url->target.starts_with('/') ? "" : "/") + escaped_target(url->target);
    return is_visible(probe.path) &&
           set_authority(probe, url->authority, probe.uses_tls ? 443 : 80);
}

// Headers may hold secrets, so they stay with their host. The method is always a safe one.
bool redirect(Probe& probe, std::string_view location) {
    const std::string scheme = probe.uses_tls ? "https:" : "http:", host = probe.host;
    const std::string origin = scheme + "//" + probe.authority();
    const std::string path = probe.path.substr(0, probe.path.find('?'));
    const std::string base = location.starts_with("//")  ? scheme
                             : location.starts_with('/') ? origin
                             : location.contains("://")
                                 ? ""
                                 : origin + path.substr(0, path.rfind('/') + 1);
    if (location.empty() || !set_url(probe, base + std::string(location))) return false;
    if (probe.method != "HEAD") probe.method = "GET";
    probe.body.clear();
    if (probe.host != host) {
        probe.headers.clear();
        probe.server_name.clear();
    }
    return true;
}

}  // namespace asterias::health
