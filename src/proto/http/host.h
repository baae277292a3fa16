// proto/http/host.h: the check of the header Host against DNS rebinding.
#pragma once

#include <algorithm>

#include "proto/http/request.h"

namespace asterias::http {

// The name in "Node.example.:8080", or in a pasted URL.
inline std::string host_name_of(std::string_view host) {
    if (const size_t scheme = host.find("://"); scheme != host.npos) host.remove_prefix(scheme + 3);
    host = host.substr(0, host.find_first_of(":/"));
    if (host.ends_with('.')) host.remove_suffix(1);
    return lower(host);
}

// `names` has commas. Any numeric address will do: DNS cannot change its meaning, and ports get
// forwarded.
inline bool is_own_host(std::string_view host, std::string_view names) {
    if (host.starts_with('[') || host.find_first_not_of("0123456789.:") == host.npos) return true;
    const std::string name = host_name_of(host);
    return name == "localhost" ||
           std::ranges::any_of(items_of(names), [&](auto n) { return host_name_of(n) == name; });
}

// What the name of the host has before the longest of these domains, which are separated by commas.
// It is empty for a domain itself, and nullopt for a name under none of them.
inline std::optional<std::string> subdomain_of(std::string_view host, std::string_view domains) {
    const std::string name = host_name_of(host);
    std::optional<std::string> found;
    for (const std::string_view item : items_of(domains)) {
        const std::string domain = host_name_of(item);
        if (domain.empty()) continue;
        if (name == domain) return "";
        if (!name.ends_with("." + domain)) continue;
        const size_t size = name.size() - domain.size() - 1;
        if (!found || size < found->size()) found = name.substr(0, size);
    }
    return found;
}

}  // namespace asterias::http
