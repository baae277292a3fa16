#include "edge/proxy/table.h"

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
    return made;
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

std::string Table::replace(const Texts& texts) {
    auto earlier = std::exchange(routes_, {});
    exact_ = lenient_ = {};
    ports_.clear();
    has_guards_ = false;
    std::string trouble;
    for (const auto& [key, text] : texts) {
        const auto& [old_text, old] = earlier[key];
        const RoutePtr one = old_text == text ? old : route_of(key, *text);
        routes_[key] = {text, one};
        if (!one) {
            trouble = "cannot read the " + key;
            continue;
        }
        RoutePtr& place = one->port ? ports_[one->port] : exact_.place(*one, one->path);
        if (place) trouble = "has the " + place->key + " and the " + key + " for the same requests";
        // A second route must not take the login away from the first one, or hide behind it.
        if (!place || (one->is_guarded() && !place->is_guarded())) place = one;
        if (one->port) continue;
        has_guards_ = has_guards_ || one->is_guarded();
        RoutePtr& lenient = lenient_.place(*one, route::lenient_path(one->path));
        if (!lenient || (one->is_guarded() && !lenient->is_guarded())) lenient = one;
    }
    return trouble;
}

bool Table::evades_guard(std::string_view host, std::string_view path, const Route& chosen) const {
    if (!has_guards_) return false;
    const RoutePtr* other = lenient_.find(host, route::lenient_path(path));
    return other && other->get() != &chosen && (*other)->is_guarded();
}

RoutePtr& Table::Index::place(const Route& route, const std::string& path) {
    longest_path = std::max(longest_path, path.size());
    return hosts[route.host.substr(route.host.starts_with('*'))][path == "/" ? "" : path];
}

const RoutePtr* Table::Index::find(std::string_view host, std::string_view path) const {
    if (path.size() > longest_path) path = path.substr(0, path.rfind('/', longest_path));
    for (;; host.remove_prefix(std::min(host.find('.', 1), host.size()))) {
        if (const auto paths = hosts.find(host); paths != hosts.end())
            for (std::string_view start = path;; start = start.substr(0, start.rfind('/'))) {
                if (const auto at = paths->second.find(start); at != paths->second.end())
                    return &at->second;
                if (start.empty()) break;
            }
        if (host.empty()) return nullptr;
    }
}

}  // namespace asterias::edge_proxy
