#include "edge/proxy/ingress/access_log.h"

#include "proto/http/request.h"
#include "wire/json/writer.h"
#include "wire/text.h"

namespace asterias::edge_proxy {
namespace {

constexpr int64_t kMillisPerSecond = 1000;

// A field without quotes around it must not contain a blank either.
void append_escaped(std::string& out, std::string_view text, bool is_quoted = true) {
    constexpr std::string_view kDigits = "0123456789ABCDEF";
    if (text.empty()) out += '-';
    for (const char c : text) {
        const auto byte = static_cast<uint8_t>(c);
        if (byte < ' ' || byte >= 0x7F || c == '"' || c == '\\' || (c == ' ' && !is_quoted))
            out.append({'\\', 'x', kDigits[byte >> 4], kDigits[byte & 15]});
        else
            out += c;
    }
}

}  // namespace

std::string combined_line(const Access& access, WallTime now) {
    // A date such as "Sun, 06 Nov 1994 08:49:37 GMT".
    const std::string date = http::date_of(now.millis() / kMillisPerSecond);
    std::string out;
    out.reserve(128 + access.target.size() + access.referer.size() + access.user_agent.size());
    append_escaped(out, access.address, false);
    out += " - ";
    append_escaped(out, access.user, false);
    out.append(" [").append(date, 5, 2).append("/").append(date, 8, 3).append("/");
    out.append(date, 12, 4).append(":").append(date, 17, 8).append(" +0000] \"");
    append_escaped(out, access.method);
    for (const std::string* part : {&access.target, &access.protocol})
        if (!part->empty()) append_escaped(out.append(" "), *part);
    out.append("\" ").append(std::to_string(access.status));
    out.append(" ").append(std::to_string(access.bytes)).append(" \"");
    append_escaped(out, access.referer);
    out += "\" \"";
    append_escaped(out, access.user_agent);
    out += "\"\n";
    return out;
}

std::string json_line(const Access& access, WallTime now, Duration took) {
    json::Object line;
    const auto add_text = [&line](std::string_view name, std::string_view text) {
        if (!text.empty()) line.add(name, text);
    };
    add_text("time", wire::iso_time_of(now.millis()));
    add_text("address", access.address);
    add_text("user", access.user);
    add_text("listener", access.listener);
    line.add("tls", access.is_encrypted);
    add_text("protocol", access.protocol);
    add_text("method", access.method);
    add_text("host", access.host);
    add_text("target", access.target);
    if (access.status != 0) line.add("status", access.status);
    line.add("bytes", access.bytes);
    line.add("duration_ms",
             json::Fixed{std::chrono::duration<double, std::milli>(took).count(), 3});
    add_text("route", access.route);
    add_text("service", access.service);
    add_text("instance", access.instance);
    add_text("error", access.error);
    add_text("referer", access.referer);
    add_text("user_agent", access.user_agent);
    return std::move(line).text() + '\n';
}

}  // namespace asterias::edge_proxy
