// facet/route/hook.h: runs the Lua hooks of a route in the script sandbox. A hook gets the head of
// a request or response as a table, may change it, and may return its own response. A hook cannot
// run commands, and its work is bounded. Threading: one thread at a time.
#pragma once

#include <expected>

#include "facet/lua/interpreter.h"
#include "facet/route/limits.def"
#include "proto/http/request.h"

namespace asterias::route {

// Returns the compile error of a hook, or nullopt if the hook compiles.
std::optional<std::string> check_hook(std::string_view text);

class Hook {
public:
    explicit Hook(std::string_view text);

private:
    friend class Hooks;
    std::string source_, digest_;
};

// The request and response that are passed to a hook. Header names are in lower case.
struct Hooked {
    std::string method, target, user, address;
    http::Pairs request_headers;
    int status = 0;  // 0 in a hook that runs before the service is called
    http::Pairs response_headers{};
    std::optional<std::string> body{};  // set if the hook has answered in place of the service
};

class Hooks {
public:
    // Applies the hook to `seen`, whose strings stay valid for HTTP. Returns the error, if any.
    std::optional<std::string> run(const Hook& hook, Hooked& seen, uint64_t seed);

private:
    lua::Interpreter interpreter_;
};

}  // namespace asterias::route
