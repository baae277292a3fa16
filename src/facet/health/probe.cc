#include "facet/health/probe.h"

#include <ranges>

#include "base/ascii.h"
#include "base/big_endian.h"
#include "proto/http/url.h"
#include "wire/text.h"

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

constexpr size_t kStatusLineBytesMost = 1024, kResponseBytesMost = size_t{64} * 1024;
constexpr size_t kFrameHeadBytes = 9, kFrameBytesMost = size_t{16} * 1024, kMessageHeadBytes = 5;
enum class Frame : uint8_t { Data = 0, Headers = 1, Reset = 3, Settings = 4 };
constexpr uint8_t kEndStream = 1, kAcknowledges = 1, kEndHeaders = 4, kPadded = 8;

std::string http_request(const Probe& probe) {
    const uint16_t usual_port = probe.uses_tls ? 443 : 80;
    std::string host = probe.authority();
    if (probe.port == usual_port) host.erase(host.rfind(':'));
    std::string text = probe.method + " " + probe.path + " HTTP/1.1\r\n";
    for (const Pair& usual :
         {Pair{"Host", host}, Pair{"User-Agent", "asterias-check"}, Pair{"Accept", "*/*"}})
        if (std::ranges::none_of(probe.headers, [&usual](const Pair& own) {
                return lower_case(own.name) == lower_case(usual.name);
            }))
            text += usual.name + ": " + usual.value + "\r\n";
    for (const auto& [name, value] : probe.headers)
        text.append(name).append(": ").append(value).append("\r\n");
    if (!probe.body.empty() || (probe.method != "GET" && probe.method != "HEAD"))
        text += "Content-Length: " + std::to_string(probe.body.size()) + "\r\n";
    return text + "Connection: close\r\n\r\n" + probe.body;
}

std::string frame(Frame type, uint8_t flags, uint32_t stream, std::string_view payload) {
    return big_endian(payload.size(), 3) + static_cast<char>(type) + static_cast<char>(flags) +
           big_endian(stream, 4) + std::string(payload);
}

// RFC 7541, section 5.2, without Huffman's code.
void append_literal(std::string& out, std::string_view text) {
    constexpr size_t kPrefixMost = 127;
    out += static_cast<char>(std::min(text.size(), kPrefixMost));
    if (text.size() >= kPrefixMost) out += wire::varint_of(text.size() - kPrefixMost);
    out += text;
}

std::string grpc_request(const Probe& probe) {
    std::string block, message;
    for (const auto& [name, value] : Pairs{{":method", "POST"},
                                           {":scheme", probe.uses_tls ? "https" : "http"},
                                           {":path", "/grpc.health.v1.Health/Check"},
                                           {":authority", probe.authority()},
                                           {"content-type", "application/grpc"},
                                           {"te", "trailers"}}) {
        block += '\0';
        append_literal(block, name);
        append_literal(block, value);
    }
    if (!probe.path.empty()) {
        message = "\x0A";  // field 1, with a length
        message += wire::varint_of(probe.path.size());
        message += probe.path;
    }
    return "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(Frame::Settings, 0, 0, "") +
           frame(Frame::Headers, kEndHeaders, 1, block) +
           frame(Frame::Data, kEndStream, 1, big_endian(message.size(), 5) + message);
}

Verdict judge_status_line(std::string_view line) {
    const std::string_view status = line.substr(std::min(line.size(), sizeof "HTTP/1.1"), 3);
    if (!line.starts_with("HTTP/1.") || status.size() != 3 ||
        status.find_first_not_of("0123456789") != status.npos)
        return {Status::Critical, "the response is not HTTP/1"};
    return {
        status[0] == '2'  ? Status::Passing
        : status == "429" ? Status::Warning
                          : Status::Critical,
        "status " + std::string(status) + (status[0] == '3' ? "; no redirect is followed" : "")};
}

std::string location_in(std::string_view head) {
    constexpr std::string_view kName = "\r\nlocation:";
    const size_t at = lower_case(head).find(kName);
    if (at == head.npos) return {};
    head.remove_prefix(at + kName.size());
    head.remove_prefix(std::min(head.size(), head.find_first_not_of(" \t")));
    return std::string(head.substr(0, head.find_first_of(" \t\r")));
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

Dialogue::Dialogue(const Probe& probe)
    : output(probe.kind == Probe::Kind::Grpc ? grpc_request(probe) : http_request(probe)),
      probe_(probe) {}

size_t Dialogue::take(std::string_view input) {
    for (size_t at = 0; at < input.size() && !is_over;) {
        const std::string_view rest = input.substr(at);
        const size_t taken = probe_.kind == Probe::Kind::Grpc ? take_frame(rest)
                             : verdict                        ? rest.size()
                                                              : take_head(rest);
        if (taken == 0) return at;
        at += taken;
        bytes_ += taken;
        if (bytes_ >= kResponseBytesMost) take_end();
    }
    return input.size();
}

void Dialogue::take_end() {
    if (!verdict) verdict = {Status::Critical, "the connection was closed without a response"};
    is_over = true;
}

size_t Dialogue::take_head(std::string_view input) {
    if (!input.contains('\n') && input.size() < kStatusLineBytesMost) return 0;
    Verdict found = judge_status_line(input.substr(0, input.find('\n')));
    const bool is_interim = found.text.starts_with("status 1");  // such as Early Hints
    const bool is_followed = probe_.follows_redirects && found.text.starts_with("status 3");
    if ((is_interim || is_followed) && bytes_ + input.size() < kResponseBytesMost) {
        constexpr std::string_view kEnd = "\r\n\r\n";
        const size_t end = input.find(kEnd);
        if (end == input.npos) return 0;
        if (is_interim) return end + kEnd.size();
        found.location = location_in(input.substr(0, end));
    }
    verdict = std::move(found);
    return input.size();
}

size_t Dialogue::take_frame(std::string_view input) {
    if (input.size() < kFrameHeadBytes) return 0;
    const size_t length = from_big_endian(input.substr(0, 3));
    if (length > kFrameBytesMost) {
        verdict = verdict.value_or(Verdict{Status::Critical, "the response is not HTTP/2"});
        is_over = true;
        return input.size();
    }
    if (input.size() < kFrameHeadBytes + length) return 0;
    const auto type = static_cast<Frame>(input[3]);
    const auto flags = static_cast<uint8_t>(input[4]);
    std::string_view payload = input.substr(kFrameHeadBytes, length);
    if (type == Frame::Settings && !(flags & kAcknowledges))
        output += frame(Frame::Settings, kAcknowledges, 0, "");
    if (type == Frame::Data && (flags & kPadded) && !payload.empty())
        payload = payload.substr(1, length - 1 - std::min<size_t>(uint8_t(payload[0]), length - 1));
    if (type == Frame::Data && !verdict) take_message(payload);
    if (type == Frame::Reset || (type <= Frame::Headers && (flags & kEndStream))) {
        verdict = verdict.value_or(Verdict{Status::Critical, "the call has failed"});
        is_over = true;
    }
    return kFrameHeadBytes + length;
}

void Dialogue::take_message(std::string_view piece) {
    message_ += piece;
    const std::string_view all = message_;
    if (all.size() < kMessageHeadBytes ||
        all.size() - kMessageHeadBytes < from_big_endian(all.substr(1, 4)))
        return;
    const bool serves = all[0] == 0 && all.substr(kMessageHeadBytes).starts_with("\x08\x01");
    verdict = serves ? Verdict{Status::Passing, "success"}
                     : Verdict{Status::Critical, "the status is not SERVING"};
}

}  // namespace asterias::health
