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

}  // namespace asterias::http
