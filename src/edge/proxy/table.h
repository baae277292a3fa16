// edge/proxy/table.h: the routes of one shard, by host and path. A request keeps the route with
// which it began, so a change drops none. Threading: one shard.
#pragma once

#include <map>

#include "facet/names/directory.h"
#include "facet/route/hook.h"
#include "facet/route/rules.h"

namespace asterias::edge_proxy {

struct Route : route::Route {
    std::string key{};      // "route web"
    std::string version{};  // differs when the text does
    std::optional<route::Hook> before_hook{}, after_hook{};

    // Whether it keeps some requests out.
    bool is_guarded() const { return login || tls || before_hook || !limit.empty(); }
};
using RoutePtr = std::shared_ptr<const Route>;

class Table {
public:
    // Texts by their keys. They are read outside the lock of the names.
    using Texts = std::vector<std::pair<std::string, std::shared_ptr<const std::string>>>;
    static Texts texts_in(const names::Directory& directory);
    // Returns what is wrong with a route, or an empty text.
    std::string replace(const Texts& texts);

    // The most exact host wins, and then the longest path. Requires: `host` is in lower case, and
    // `path` is normal. Null if there is none.
    const RoutePtr* find(std::string_view host, std::string_view path) const {
        return exact_.find(host, path);
    }
    // Whether a lenient service could take the path for one that a guarded route has.
    bool evades_guard(std::string_view host, std::string_view path, const Route& chosen) const;
    const std::map<uint16_t, RoutePtr>& ports() const { return ports_; }

private:
    struct Index {
        using Paths = std::map<std::string, RoutePtr, std::less<>>;
        // By "shop.example", ".example" for a wildcard, and "" for any.
        std::map<std::string, Paths, std::less<>> hosts;
        size_t longest_path = 0;

        RoutePtr& place(const Route& route, const std::string& path);
        const RoutePtr* find(std::string_view host, std::string_view path) const;
    };

    std::map<std::string, std::pair<std::shared_ptr<const std::string>, RoutePtr>> routes_;
    Index exact_, lenient_;
    std::map<uint16_t, RoutePtr> ports_;
    bool has_guards_ = false;
};

}  // namespace asterias::edge_proxy
