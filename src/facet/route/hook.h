// facet/route/hook.h: the Lua hooks of a route, in the sandbox of scripts. A hook sees the head of
// a request or response as a table, changes it, and may return a response of its own. It has no
// commands, and its work is bounded. Threading: one thread at a time.
#pragma once

#include <expected>

#include "facet/lua/interpreter.h"
#include "facet/route/limits.def"
#include "proto/http/request.h"

namespace asterias::route {

// Returns why the text does not compile.
std::optional<std::string> check_hook(std::string_view text);

class Hook {
public:
    explicit Hook(std::string_view text);

private:
    friend class Hooks;
    std::string source_, digest_;
};

// What a hook sees. Names of headers are in lower case.
struct Hooked {
    std::string method, target, user, address;
    http::Pairs request_headers;
    int status = 0;  // 0 for the hook before the call
    http::Pairs response_headers{};
    std::optional<std::string> body{};  // set if the hook has answered in place of the service
};

class Hooks {
public:
    // Changes `seen`, whose texts can then go into a message as they are. Returns why it failed.
    std::optional<std::string> run(const Hook& hook, Hooked& seen, uint64_t seed);

private:
    lua::Interpreter interpreter_;
};

}  // namespace asterias::route
