#include "facet/route/paths.h"

#include <algorithm>

#include "proto/http/request.h"

namespace asterias::route {
namespace {

bool is_unreserved(char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
           c == '.' || c == '_' || c == '~';
}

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
    std::string out;
    bool in_parameters = false;
    for (const char c : http::percent_decoded(path).value_or("")) {
        if (c == '/' || c == '\\') {
            if (!out.ends_with('/')) out += '/';
            in_parameters = false;
        } else if (!(in_parameters |= c == ';' || c == '\0')) {
            out += c;
        }
    }
    return http::lower(out);
}

}  // namespace asterias::route
