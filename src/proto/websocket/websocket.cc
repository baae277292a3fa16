#include "proto/websocket/websocket.h"

#include <algorithm>

#include "base/big_endian.h"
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

constexpr uint8_t kFinal = 0x80, kReserved = 0x70, kMasked = 0x80;
constexpr uint8_t kShortMost = 125, kTwoBytes = 126, kEightBytes = 127;  // of the 7-bit length

std::optional<End> fault_in(uint8_t first, uint8_t second, bool is_in_message) {
    const auto broken = [](std::string_view why) { return End{Status::ProtocolError, why}; };
    if (first & kReserved) return broken("a WebSocket frame uses an extension");
    if (!(second & kMasked)) return broken("a WebSocket frame of a client must be masked");
    switch (const auto opcode = static_cast<Opcode>(first & 15)) {
        case Opcode::Text:
            return End{Status::UnsupportedData, "send binary WebSocket frames, and no text"};
        case Opcode::Binary:
        case Opcode::Continuation:
            if (is_in_message == (opcode == Opcode::Continuation)) return std::nullopt;
            return broken("the fragments of a WebSocket message are out of order");
        case Opcode::Close:
        case Opcode::Ping:
        case Opcode::Pong:
            if ((first & kFinal) && (second & 0x7F) <= kShortMost) return std::nullopt;
            return broken("a WebSocket control frame is one frame of at most 125 bytes");
    }
    return broken("a WebSocket frame has an unknown opcode");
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

size_t FrameReader::read(std::string_view input, BytesBuilder& data) {
    size_t at = 0;
    while (at < input.size() && !end_) {
        if (left_ == 0) {
            const size_t taken = read_header(input.substr(at));
            if (taken == 0) break;
            at += taken;
            continue;
        }
        const std::string_view piece = input.substr(at, left_);
        unmask(piece, data.extend(piece.size()));
        at += piece.size();
        left_ -= piece.size();
    }
    return end_ ? input.size() : at;
}

// A control frame is taken whole, with its payload. Returns 0 if nothing was taken.
size_t FrameReader::read_header(std::string_view input) {
    if (input.size() < 2) return 0;
    const auto first = static_cast<uint8_t>(input[0]), second = static_cast<uint8_t>(input[1]);
    end_ = fault_in(first, second, is_in_message_);
    if (end_) return 0;
    uint64_t length = second & 0x7F;
    const size_t length_bytes = length == kEightBytes ? 8 : length == kTwoBytes ? 2 : 0;
    const size_t header = 2 + length_bytes + mask_.size();
    if (input.size() < header) return 0;
    if (length_bytes > 0) length = from_big_endian(input.substr(2, length_bytes));
    if (length > INT64_MAX) {
        end_ =
            End{Status::ProtocolError, "the length of a WebSocket frame has its highest bit set"};
        return 0;
    }
    std::memcpy(mask_.data(), input.data() + header - mask_.size(), mask_.size());
    const auto opcode = static_cast<Opcode>(first & 15);
    if (opcode < Opcode::Close) {
        is_in_message_ = !(first & kFinal);
        left_ = length;
        return header;
    }
    if (input.size() < header + length) return 0;
    if (opcode == Opcode::Close) end_ = End();
    if (opcode == Opcode::Ping) {
        std::string& payload = ping_.emplace(length, '\0');
        unmask(input.substr(header, length), reinterpret_cast<uint8_t*>(payload.data()));
    }
    return header + length;
}

void FrameReader::unmask(std::string_view masked, uint8_t* to) {
    uint32_t key = 0;
    std::memcpy(&key, mask_.data(), sizeof key);
    size_t at = 0;
    for (uint32_t word = 0; at + sizeof word <= masked.size(); at += sizeof word) {
        std::memcpy(&word, masked.data() + at, sizeof word);
        word ^= key;
        std::memcpy(to + at, &word, sizeof word);
    }
    for (; at < masked.size(); ++at) {
        to[at] = static_cast<uint8_t>(masked[at]) ^ mask_[0];
        mask_ = {mask_[1], mask_[2], mask_[3], mask_[0]};
    }
}

std::string header_of(Opcode opcode, size_t payload_bytes) {
    const std::string first = big_endian(kFinal | std::to_underlying(opcode), 1);
    if (payload_bytes <= kShortMost) return first + big_endian(payload_bytes, 1);
    if (payload_bytes <= UINT16_MAX)
        return first + big_endian(kTwoBytes, 1) + big_endian(payload_bytes, 2);
    return first + big_endian(kEightBytes, 1) + big_endian(payload_bytes, 8);
}

std::string close_frame(Status status) {
    return header_of(Opcode::Close, 2) + big_endian(std::to_underlying(status), 2);
}

}  // namespace asterias::websocket
