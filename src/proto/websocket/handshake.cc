#include "proto/websocket/handshake.h"

#include <algorithm>

#include "proto/http/request.h"
#include "wire/json/json.h"

namespace asterias::websocket {
namespace {

constexpr std::string_view kKeySuffix = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
constexpr size_t kKeyBytes = 16;

// Returns the host of "host:port" or "[::1]:port".
std::string_view without_port(std::string_view authority) {
    return authority.substr(
        0, authority.starts_with('[') ? authority.find(']') + 1 : authority.find(':'));
}

bool is_numeric(std::string_view host) {
    return host.starts_with('[') ||
           (!host.empty() && host.find_first_not_of("0123456789.") == host.npos);
}

bool is_loopback(std::string_view host) {
    return host == "localhost" || host == "[::1]" || (host.starts_with("127.") && is_numeric(host));
}

}  // namespace

std::expected<Opening, http::Refusal> read_opening(const http::Message& request,
                                                   std::span<const std::string_view> protocols) {
    const auto refuse = [](int code, std::string_view why) {
        return std::unexpected(http::Refusal{code, why});
    };
    if (request.method != "GET" || request.old_version || !request.lists("upgrade", "websocket") ||
        !request.lists("connection", "upgrade"))
        return refuse(426, "this port serves no pages; its only HTTP request opens a WebSocket");
    if (request.header("sec-websocket-version") != "13")
        return refuse(426, "this port speaks version 13 of WebSocket");
    if (request.chunked || request.length.value_or(0) > 0)
        return refuse(400, "the request for a WebSocket has no body");
    const std::string_view key = request.header("sec-websocket-key").value_or("");
    if (json::from_base64(key).value_or("").size() != kKeyBytes)
        return refuse(400, "Sec-WebSocket-Key must be 16 bytes in base64");
    for (const http::Field& field : request.fields) {
        if (!http::is_named(field.name, "sec-websocket-protocol")) continue;
        const std::vector<std::string_view> offered = http::items_of(field.value);
        if (const auto known = std::ranges::find_first_of(offered, protocols);
            known != offered.end())
            return Opening{std::string(key).append(kKeySuffix),
                           *std::ranges::find(protocols, *known)};
    }
    return refuse(400, "Sec-WebSocket-Protocol names no subprotocol of this port, such as mqtt");
}

std::string response_to(const Opening& opening, std::string_view digest) {
    return "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
           "Sec-WebSocket-Accept: " +
           json::to_base64(digest) +
           "\r\nSec-WebSocket-Protocol: " + std::string(opening.protocol) + "\r\n\r\n";
}

std::string response_to(const http::Refusal& refusal) {
    const std::string status =
        refusal.code == 426
            ? "426 Upgrade Required\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13"
            : std::to_string(refusal.code) + " " + std::string(http::reason_of(refusal.code));
    return "HTTP/1.1 " + status +
           "\r\nConnection: close\r\nContent-Type: text/plain\r\nContent-Length: " +
           std::to_string(refusal.why.size() + 1) + "\r\n\r\n" + std::string(refusal.why) + "\n";
}

bool is_from_foreign_page(const http::Message& request, std::string_view trusted) {
    const auto header = request.header("origin");
    if (!header) return false;
    const std::string origin = http::lower(*header);
    for (std::string_view item : http::items_of(trusted)) {
        if (item.ends_with('/')) item.remove_suffix(1);
        if (item == "*" || http::lower(item) == origin) return false;
    }
    // Every page can get the origin "null", by means of a sandboxed frame.
    const size_t scheme = origin.find("://");
    if (scheme == origin.npos) return true;
    const std::string_view page = without_port(std::string_view(origin).substr(scheme + 3));
    if (is_loopback(page)) return false;
    const std::string host = http::lower(request.header("host").value_or(""));
    const bool is_browser = request.header("user-agent") || request.header("cache-control");
    return page != without_port(host) || (is_browser && !is_numeric(page));
}

}  // namespace asterias::websocket
