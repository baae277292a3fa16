#include "facet/route/paths.h"

#include <algorithm>

#include "proto/http/message.h"
#include "proto/http/request.h"
#include "wire/text.h"

namespace asterias::route {
namespace {

bool is_unreserved(char c) { return wire::is_alphanumeric_or(c, "-._~"); }

bool is_plain(std::string_view path) {
    for (size_t i = 1; i < path.size(); ++i) {
        const char c = path[i];
        if (c == '%' || c == '\\' || c == '#' || c <= ' ' || c == 0x7F ||
            (path[i - 1] == '/' && (c == '/' || c == '.')))
            return false;
    }
    return true;
}

// Appends a segment, with the escapes that remain in capitals.
bool append_decoded(std::string& out, std::string_view segment) {
    constexpr std::string_view kDigits = "0123456789ABCDEF";
    for (size_t i = 0; i < segment.size(); ++i) {
        auto byte = static_cast<uint8_t>(segment[i]);
        if (byte <= ' ' || byte == 0x7F || byte == '#') return false;
        if (byte != '%' && byte < 0x80) {
            out += segment[i];
            continue;
        }
        if (byte == '%') {
            const auto value = http::number_of(segment.substr(i + 1, 2), 16);
            if (!value || i + 2 >= segment.size()) return false;
            byte = static_cast<uint8_t>(*value);
            i += 2;
        }
        if (is_unreserved(static_cast<char>(byte)))
            out += static_cast<char>(byte);
        else
            out.append({'%', kDigits[byte >> 4], kDigits[byte & 15]});
    }
    return true;
}

constexpr std::string_view kOtherSlashes[] = {"\\", "%2f", "%5c"};
constexpr unsigned kAllSlashes = 7;

// Replaces kOtherSlashes with slashes, merges slashes, and leaves parameters out. A parameter ends
// at a slash, and at those of kOtherSlashes whose bit is set in `ends`.
std::string divided(std::string_view path, unsigned ends) {
    std::string out;
    bool in_parameters = false;
    while (!path.empty()) {
        const std::string_view unit = path.substr(0, path[0] == '%' ? 3 : 1);
        path.remove_prefix(unit.size());
        bool is_slash = unit == "/";
        for (size_t i = 0; (unit[0] == '%' || unit[0] == '\\') && i < std::size(kOtherSlashes); ++i)
            is_slash |= http::is_named(unit, kOtherSlashes[i]) && (!in_parameters || ends >> i & 1);
        if (is_slash) {
            if (!out.ends_with('/')) out += '/';
            in_parameters = false;
        } else if (!(in_parameters |=
                     unit == ";" || unit == "%00" || http::is_named(unit, "%3b"))) {
            out += unit;
        }
    }
    return out;
}

}  // namespace

std::string_view host_of(std::string_view authority) {
    const size_t colon = authority.rfind(':');
    if (colon != authority.npos && !authority.ends_with(']'))
        authority = authority.substr(0, colon);
    if (authority.ends_with('.')) authority.remove_suffix(1);
    return authority;
}

bool is_host(std::string_view authority) {
    const std::string_view host = host_of(authority);
    std::string_view port = authority.substr(host.size());
    if (port.starts_with('.')) port.remove_prefix(1);
    if (port.size() > 1 && !http::number_of(port.substr(1))) return false;
    if (host.starts_with('['))
        return host.find_first_not_of("0123456789abcdefABCDEF:.", 1) == host.size() - 1 &&
               host.ends_with(']');
    return std::ranges::all_of(host, is_unreserved) && !host.starts_with('.') &&
           !host.ends_with('.') && !host.contains("..");
}

std::optional<std::string_view> normal_path(std::string_view path, std::string& buffer) {
    if (!path.starts_with('/')) return std::nullopt;
    if (is_plain(path)) return path;
    buffer.clear();
    bool names_folder = false;
    while (!path.empty()) {
        const std::string_view segment = path.substr(1, path.find('/', 1) - 1);
        path.remove_prefix(segment.size() + 1);
        const size_t start = buffer.size();
        buffer += '/';
        if (!append_decoded(buffer, segment)) return std::nullopt;
        const std::string_view added = std::string_view(buffer).substr(start + 1);
        const bool goes_up = added == "..";
        names_folder = goes_up || added.empty() || added == ".";
        if (names_folder)
            buffer.resize(goes_up && start > 0 ? buffer.rfind('/', start - 1) : start);
    }
    if (names_folder) buffer += '/';
    const std::string lenient = lenient_path(buffer) + '/';
    if (lenient.contains("/../") || lenient.contains("/./")) return std::nullopt;
    return buffer;
}

std::string lenient_path(std::string_view path) {
    return http::lower(http::percent_decoded(divided(path, kAllSlashes)).value_or(""));
}

std::vector<std::string> other_readings(std::string_view path) {
    std::vector<std::string> all;
    if (path.find_first_of("%;\\") == path.npos) return all;
    const bool has_parameters = path.contains(';') || path.contains("%3B") || path.contains("%00");
    for (unsigned ends = has_parameters ? 0 : kAllSlashes; ends <= kAllSlashes; ++ends)
        if (std::string one = divided(path, ends); one != path && std::ranges::count(all, one) == 0)
            all.push_back(std::move(one));
    return all;
}

bool may_lose_segments(std::string_view path) {
    return path.starts_with("//") || path.starts_with("/\\") ||
           (lenient_path(path) + '/').contains("/../");
}

// A segment leads down only if every server agrees, and up if any server may think so.
std::optional<size_t> spelled_prefix(std::string_view path, std::string_view prefix) {
    size_t size = 0;
    for (auto left = std::ranges::count(prefix, '/'); left > 0; --left)
        size = std::min(path.find('/', path.find_first_not_of('/', size)), path.size());
    std::string buffer;
    if (!prefix.empty() && normal_path(path.substr(0, size), buffer) != prefix) return std::nullopt;
    size_t depth = 0;
    for (std::string_view rest = path.substr(size); !rest.empty();) {
        const std::string segment = std::string("/").append(http::cut(rest, "/"));
        const std::string parts = lenient_path(segment) + '/';
        size_t ups = 0;
        for (size_t at = 0; (at = parts.find("/../", at)) != parts.npos; ++at)
            ++ups;
        if (ups > depth) return std::nullopt;
        depth -= ups;
        const std::string name = http::percent_decoded(divided(segment, 0)).value_or("/");
        if (ups == 0 && name != "/" && name != "/." && name != "/./") ++depth;
    }
    return size;
}

}  // namespace asterias::route
