#include "edge/proxy/table.h"

#include <algorithm>

#include "facet/lua/sha1.h"
#include "facet/route/paths.h"

namespace asterias::edge_proxy {
namespace {

RoutePtr route_of(const std::string& key, const std::string& text) {
    auto read = route::read_route(json::parse_or_null(text));
    if (!read) return nullptr;
    auto made = std::make_shared<Route>(Route{std::move(*read), key, lua::sha1_hex(key + text)});
    if (!made->before.empty()) made->before_hook.emplace(made->before);
    if (!made->after.empty()) made->after_hook.emplace(made->after);
    made->lenient_prefix = route::lenient_path(made->path);
    if (made->lenient_prefix.ends_with('/')) made->lenient_prefix.pop_back();
    return made;
}

std::string_view host_key_of(const Route& route) {
    return std::string_view(route.host).substr(route.host.starts_with('*') ? 1 : 0);
}

// "a.shop.example" becomes ".shop.example", then ".example", and then "".
std::string_view wider_host(std::string_view host) {
    return host.substr(std::min(host.find('.', 1), host.size()));
}

// Of two routes that match a request, the one with the higher rank wins.
std::pair<size_t, size_t> rank_of(const Route& route) {
    return {host_key_of(route).size(), route.lenient_prefix.size()};
}

// A route that names its listeners wins over one for all. Otherwise, a second route must not take
// the login away from the first one, or hide behind it.
void compete_for(RoutePtr& place, const RoutePtr& one, std::string& trouble) {
    if (!place || (place->listeners.empty() && !one->listeners.empty())) {
        place = one;
    } else if (place->listeners.empty() == one->listeners.empty()) {
        trouble = "has the " + place->key + " and the " + one->key + " for the same requests";
        if (one->is_guarded() && !place->is_guarded()) place = one;
    }
}

// Whether it matters to a check where the path leads within the route.
bool checks_within(std::string_view host, const Routes& routes, const Route& route) {
    const auto is_by_path = [](const auto& one) { return one.by.of == route::Trait::Of::Path; };
    return route.before_hook || std::ranges::any_of(route.limit, is_by_path) ||
           routes.has_guard_within(host, route);
}

}  // namespace

Table::Texts Table::texts_in(const names::Directory& directory) {
    const std::string prefix = route::key_of(route::Kind::Route, "");
    const auto& rules = directory.rules();
    Texts texts;
    for (auto at = rules.lower_bound(prefix); at != rules.end() && at->first.starts_with(prefix);
         ++at)
        texts.emplace_back(at->first, at->second.text);
    return texts;
}

std::string Table::replace(const Texts& texts, const std::vector<Listener>& listeners) {
    auto earlier = std::exchange(routes_, {});
    listeners_.assign(listeners.size(), {});
    ports_.clear();
    std::string trouble;
    for (const auto& [key, text] : texts) {
        const auto& [old_text, old] = earlier[key];
        const RoutePtr one = old_text == text ? old : route_of(key, *text);
        routes_[key] = {text, one};
        if (!one) trouble = "cannot read the " + key;
        if (one && one->port) compete_for(ports_[one->port], one, trouble);
        if (!one || one->port) continue;
        for (const Listener& listener : listeners)
            if (one->listeners.empty() || std::ranges::count(one->listeners, listener.name) > 0)
                compete_for(listeners_[listener.index].exact_.place(*one, one->prefix()), one,
                            trouble);
    }
    for (Routes& routes : listeners_)
        routes.index_guards();
    return trouble;
}

void Routes::index_guards() {
    for (const auto& [host, paths] : exact_.hosts)
        for (const auto& [path, one] : paths)
            if (one->is_guarded()) guards_.place(*one, one->lenient_prefix) = one;
}

// A guard does not count if the chosen route would win over it, as /admin/health does over /admin.
bool Routes::evades_guard(std::string_view host, std::string_view path, const Route& chosen) const {
    if (guards_.hosts.empty()) return false;
    const auto is_guarded = [&](std::string_view reading) {
        const RoutePtr* guard = guards_.find(host, route::lenient_path(reading));
        return guard && guard->get() != &chosen && rank_of(**guard) >= rank_of(chosen);
    };
    return is_guarded(path) || std::ranges::any_of(route::other_readings(path), is_guarded);
}

bool Routes::has_guard_within(std::string_view host, const Route& chosen) const {
    const std::string start = chosen.lenient_prefix + '/';
    for (;; host = wider_host(host)) {
        if (const auto paths = guards_.hosts.find(host); paths != guards_.hosts.end()) {
            const auto next = paths->second.lower_bound(start);
            if (next != paths->second.end() && next->first.starts_with(start)) return true;
        }
        if (host.empty()) return false;
    }
}

bool Routes::has_guard_around(std::string_view host, const Route& chosen) const {
    const std::string_view path = chosen.lenient_prefix;
    return !path.empty() && guards_.find(host, path.substr(0, path.rfind('/')));
}

RoutePtr& Routes::Index::place(const Route& route, std::string_view path) {
    longest_path = std::max(longest_path, path.size());
    return hosts[std::string(host_key_of(route))][std::string(path)];
}

const RoutePtr* Routes::Index::find(std::string_view host, std::string_view path) const {
    if (path.size() > longest_path) path = path.substr(0, path.rfind('/', longest_path));
    for (;; host = wider_host(host)) {
        if (const auto paths = hosts.find(host); paths != hosts.end())
            for (std::string_view start = path;; start = start.substr(0, start.rfind('/'))) {
                if (const auto at = paths->second.find(start); at != paths->second.end())
                    return &at->second;
                if (start.empty()) break;
            }
        if (host.empty()) return nullptr;
    }
}

std::optional<std::string_view> path_to_send(const Spelled& path, const Routes& routes,
                                             const Route& route) {
    const std::string_view prefix = route.prefix();
    const auto is_safe = [&](std::string_view sent) {
        return !route::may_lose_segments(sent) || !checks_within(path.host, routes, route);
    };
    if (const auto size = route::spelled_prefix(path.given, prefix)) {
        const std::string_view sent = without_prefix(path.given, route.strip_path ? *size : 0);
        // A service that reads /a/%62 or /a//b literally would not find them below /a/b.
        const bool keeps_prefix =
            route.strip_path || path.given.substr(0, *size) == prefix ||
            !(sent.starts_with("//") || routes.has_guard_around(path.host, route));
        if (keeps_prefix && is_safe(sent)) return sent;
    }
    const std::string_view normal =
        without_prefix(path.normal, route.strip_path ? prefix.size() : 0);
    return is_safe(normal) ? std::optional(normal) : std::nullopt;
}

}  // namespace asterias::edge_proxy
