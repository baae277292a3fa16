// facet/names/path.h: the names of services, such as shop/eu/web, and how links are followed. Each
// part of a name is a label of DNS. Nothing here allocates memory, since DNS uses it for each
// query.
#pragma once

#include <algorithm>
#include <array>
#include <string_view>

#include "facet/names/limits.def"

namespace asterias::names {

// A label may not begin with an underscore, which RFC 2782 reserves for SRV names.
inline bool is_label(std::string_view text) {
    return !text.empty() && text.size() <= kLabelBytesMax && text[0] != '_' && text[0] != '-' &&
           std::ranges::all_of(text, [](char c) {
               return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-' || c == '_';
           });
}

inline bool is_name(std::string_view text) {
    if (text.size() > kNameBytesMax) return false;
    for (size_t slash; (slash = text.find('/')) != text.npos; text.remove_prefix(slash + 1))
        if (!is_label(text.substr(0, slash))) return false;
    return is_label(text);
}

// Whether `name` is `top`, or lies below it.
inline bool is_under(std::string_view name, std::string_view top) {
    return name.starts_with(top) && (name.size() == top.size() || name[top.size()] == '/');
}

class Path {
public:
    // Returns false, and adds nothing, if the name would be too long.
    bool append(std::string_view text) {
        if (text.size() > bytes_.size() - size_) return false;
        size_ += text.copy(bytes_.data() + size_, text.size());
        return true;
    }
    std::string_view view() const { return {bytes_.data(), size_}; }

private:
    std::array<char, kNameBytesMax> bytes_;
    size_t size_ = 0;
};

// A name is a service or a link, and never both.
struct Meaning {
    bool is_service = false;
    std::string_view link{};
};

enum class Hop : uint8_t { None, Link, TooLong };

// Replaces the longest prefix of the path that is a link by its target, unless the path names a
// service. `look(name)` returns the Meaning of a name, whose link is valid until the next call.
template <typename Look>
Hop follow_link(Path& path, const Look& look) {
    const std::string_view name = path.view();
    for (size_t end = name.size(); end != name.npos && end > 0; end = name.rfind('/', end - 1)) {
        const Meaning meaning = look(name.substr(0, end));
        if (meaning.is_service && end == name.size()) break;
        if (meaning.link.empty()) continue;
        Path next;
        if (!next.append(meaning.link) || !next.append(name.substr(end))) return Hop::TooLong;
        path = next;
        return Hop::Link;
    }
    return Hop::None;
}

// Returns false if the links form a loop or too long a chain.
template <typename Look>
bool follow_links(Path& path, const Look& look) {
    for (size_t links = 0; links <= kLinksMax; ++links)
        if (const Hop hop = follow_link(path, look); hop != Hop::Link) return hop == Hop::None;
    return false;
}

inline constexpr std::string_view kLinkLoop =
    "LOOP the links of this name form a loop, a chain of more than 8 (service-links-max), or too "
    "long a name. Run asterias service list to see them";

}  // namespace asterias::names
