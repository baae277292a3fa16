// edge/proxy/table.h: the routes of one shard, by host and path. A request keeps the route with
// which it began, so a change drops none. Threading: one shard.
#pragma once

#include <map>

#include "edge/proxy/ingress/listeners.h"
#include "facet/names/directory.h"
#include "facet/route/hook.h"
#include "facet/route/rules.h"

namespace asterias::edge_proxy {

struct Route : route::Route {
    std::string key{};      // "route web"
    std::string version{};  // differs when the text does
    std::optional<route::Hook> before_hook{}, after_hook{};
    std::string lenient_prefix{};

    std::string_view name() const { return std::string_view(key).substr(key.find(' ') + 1); }
    // The path without a final slash, so it is empty for "/".
    std::string_view prefix() const { return path == "/" ? std::string_view() : path; }
    // Whether it keeps some requests out.
    bool is_guarded() const { return login || tls || before_hook || !limit.empty(); }
};
using RoutePtr = std::shared_ptr<const Route>;

// The HTTP routes of one listener. Requires: each `host` is in lower case, and each `path` normal.
class Routes {
public:
    // The most exact host wins, and then the longest path. Null if there is none.
    const RoutePtr* find(std::string_view host, std::string_view path) const {
        return exact_.find(host, path);
    }
    // Whether a lenient service could take the path for one that another, guarded route has.
    bool evades_guard(std::string_view host, std::string_view path, const Route& chosen) const;
    // Whether a guarded route has a longer path than `chosen` that begins with that of `chosen`.
    bool has_guard_within(std::string_view host, const Route& chosen) const;
    // Whether a guarded route has a shorter path with which that of `chosen` begins.
    bool has_guard_around(std::string_view host, const Route& chosen) const;

private:
    friend class Table;
    struct Index {
        using Paths = std::map<std::string, RoutePtr, std::less<>>;
        // By "shop.example", ".example" for a wildcard, and "" for any.
        std::map<std::string, Paths, std::less<>> hosts;
        size_t longest_path = 0;

        RoutePtr& place(const Route& route, std::string_view path);
        const RoutePtr* find(std::string_view host, std::string_view path) const;
    };
    void index_guards();

    Index exact_;
    Index guards_;  // the guarded routes, by their lenient paths
};

class Table {
public:
    // Texts by their keys. They are read outside the lock of the names.
    using Texts = std::vector<std::pair<std::string, std::shared_ptr<const std::string>>>;
    static Texts texts_in(const names::Directory& directory);
    // Returns what is wrong with a route, or an empty text.
    std::string replace(const Texts& texts, const std::vector<Listener>& listeners);

    const Routes& of(const Listener& listener) const {
        return listener.index < listeners_.size() ? listeners_[listener.index] : none_;
    }
    const std::map<uint16_t, RoutePtr>& ports() const { return ports_; }

private:
    std::map<std::string, std::pair<std::shared_ptr<const std::string>, RoutePtr>> routes_;
    std::vector<Routes> listeners_;
    Routes none_;
    std::map<uint16_t, RoutePtr> ports_;
};

// Which spelling of a path the service receives. Signed URLs and keys of objects need the path as
// it came, but the route was chosen by the normal path. So the path goes on as it came unless some
// server would then read it as that of another route.
// Threading: pure functions.

inline std::string_view without_prefix(std::string_view path, size_t size) {
    return path.size() == size ? "/" : path.substr(size);
}

struct Spelled {
    std::string_view given, normal;  // the path
    std::string_view host;
};

// Returns a part of the given or of the normal path, or nothing if neither is safe to send.
// Requires: `routes` has chosen `route` for the normal path, which evades no guard.
std::optional<std::string_view> path_to_send(const Spelled& path, const Routes& routes,
                                             const Route& route);

}  // namespace asterias::edge_proxy
