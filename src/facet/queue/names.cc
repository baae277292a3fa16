#include "facet/queue/names.h"

#include "base/text.h"

namespace asterias::queue {

std::optional<Name> Name::read(std::string_view full) {
    Name name{std::string(kRootHost), std::string(full)};
    if (full.starts_with('@')) {
        const size_t slash = full.find('/');
        if (slash == std::string_view::npos || slash == 1) return std::nullopt;
        name = {{}, std::string(full.substr(slash + 1))};
        for (std::string_view rest = full.substr(1, slash - 1); !rest.empty();) {
            const bool is_escaped = rest.starts_with("%2F") || rest.starts_with("%25");
            name.host += rest.starts_with("%2F") ? '/' : rest[0];
            rest.remove_prefix(is_escaped ? 3 : 1);
        }
        if (name.full().view() != full) return std::nullopt;
    }
    if (name.host.size() > kNameBytesMax || name.local.size() > kNameBytesMax) return std::nullopt;
    return name;
}

Bytes Name::beside(std::string_view other) const {
    if (host == kRootHost && !other.starts_with('@')) return Bytes::copy(other);
    std::string text = "@";
    for (const char letter : host)
        letter == '/' ? text += "%2F" : letter == '%' ? text += "%25" : text += letter;
    return Bytes::copy(text.append("/").append(other));
}

std::string Name::shown(std::string_view kind) const {
    return std::string(kind) + " '" + without_controls(local) + "' in vhost '" +
           without_controls(host) + "'";
}

}  // namespace asterias::queue
