#include "proto/http/url.h"

#include "base/ascii.h"
#include "proto/http/message.h"
#include "wire/text.h"

namespace asterias::http {
namespace {

constexpr uint16_t kHttpPort = 80, kHttpsPort = 443;

// Returns false if a percent sign begins no valid escape. Such a sign is copied.
bool append_decoded(std::string& out, std::string_view text) {
    bool is_valid = true;
    while (text.contains('%')) {
        out += cut(text, "%");
        const auto byte = text.size() < 2 ? std::nullopt : number_of(text.substr(0, 2), 16);
        out += static_cast<char>(byte.value_or('%'));
        if (byte) text.remove_prefix(2);
        is_valid = is_valid && byte;
    }
    out += text;
    return is_valid;
}

}  // namespace

std::optional<Url> Url::split(std::string_view text, Syntax syntax) {
    if (!text.contains("://")) return std::nullopt;
    Url url{.scheme = std::string(cut(text, "://"))};
    const bool is_standard = syntax == Syntax::Standard;
    const std::string_view ends = is_standard ? "/?#" : "/";
    const size_t at = text.rfind('@', is_standard ? text.find_first_of(ends) : text.npos);
    if (at != text.npos) {
        url.login = text.substr(0, at);
        text.remove_prefix(at + 1);
    }
    url.authority = text.substr(0, text.find_first_of(ends));
    url.target = text.substr(url.authority.size());
    return url;
}

std::string Url::user() const { return login ? login->substr(0, login->find(':')) : ""; }

std::string Url::password() const {
    return login && login->contains(':') ? login->substr(login->find(':') + 1) : "";
}

std::optional<HostAndPort> parse_authority(std::string_view text, uint16_t usual_port) {
    const bool is_bracketed = take_prefix(text, "[");
    HostAndPort server{.host = std::string(text.substr(0, text.find(is_bracketed ? ']' : ':')))};
    text.remove_prefix(server.host.size());
    if (is_bracketed && !take_prefix(text, "]")) return std::nullopt;
    if (text.empty()) server.port = usual_port;
    if (take_prefix(text, ":")) server.port = to_number<uint16_t>(text).value_or(0);
    if (server.port == 0) return std::nullopt;
    return server;
}

std::optional<Endpoint> parse_endpoint(std::string_view text) {
    const auto url = Url::split(text);
    if (!url || url->login || (url->scheme != "http" && url->scheme != "https"))
        return std::nullopt;
    const bool has_tls = url->scheme == "https";
    const auto server = parse_authority(url->authority, has_tls ? kHttpsPort : kHttpPort);
    const std::string target = url->target.empty() ? "/" : url->target;
    if (!server || server->host.empty() || !is_origin_target(target)) return std::nullopt;
    const std::string_view signs = url->authority.starts_with('[') ? ".:" : ".-_";
    for (const char c : server->host)
        if (!wire::is_alphanumeric_or(c, signs)) return std::nullopt;
    return Endpoint{*server, has_tls, url->authority, target};
}

std::string percent_encoded(std::string_view text) {
    constexpr std::string_view kDigits = "0123456789ABCDEF";
    std::string out;
    for (const char c : text) {
        const auto byte = static_cast<uint8_t>(c);
        if (wire::is_alphanumeric_or(c, "-._~"))
            out += c;
        else
            out.append({'%', kDigits[byte >> 4], kDigits[byte & 15]});
    }
    return out;
}

std::string as_url(std::string_view text) {
    std::string out;
    for (const char& c : text)
        if (wire::is_alphanumeric_or(c, "-._~:/?#[]@!$&'()*+,;=%"))
            out += c;
        else
            out += percent_encoded({&c, 1});
    return out;
}

std::optional<std::string> percent_decoded(std::string_view text) {
    std::string out;
    if (!append_decoded(out, text)) return std::nullopt;
    return out;
}

std::string percent_decoded_leniently(std::string_view text) {
    std::string out;
    append_decoded(out, text);
    return out;
}

}  // namespace asterias::http
