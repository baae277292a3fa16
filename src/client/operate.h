// client/operate.h: what the commands that ask a node's HTTP door share. They say on standard error
// what went wrong, with --json also as {"error":..,"exit_code":..} on standard output, and return
// the exit code.
#pragma once

#include <expected>
#include <string>
#include <vector>

#include "client/client.h"

namespace asterias::app {

// A command, as it was called.
struct Caller {
    const char* command;
    const char* flag;  // the option that names the node to ask
    bool json;

    void tell(const std::string& text) const;
    int fail(int exit_code, const std::string& text) const;
};

// HOST:PORT, with commas. Errors: InvalidArgument.
Result<std::vector<port::Address>> parse_addresses(const std::string& text);
// The same. Error of these two: the exit code; it is said already.
std::expected<std::vector<port::Address>, int> addresses_of(const std::string& text,
                                                            const Caller& caller);
// The HTTP door to ask: the first that answers of those that are named, or else of the profile;
// when there is none, local_door().
std::expected<port::Address, int> door_of(const std::string& named, const Caller& caller);
// The HTTP port of the node whose Redis or HTTP port is `address`. Conflict: the Redis port
// refuses the login. InvalidArgument: the address leads to no HTTP port of a node.
Result<port::Address> http_port_at(const port::Address& address);
// The first node of `asterias dev` on this machine, or another one of its cluster. Unavailable:
// none answers.
Result<port::Address> local_door();
int unreachable(const Error& error, const Caller& caller);
// The node answered, but not with what was asked for.
int failed(const HttpAnswer& answer, const Caller& caller);
// What it says instead.
std::string error_in(const HttpAnswer& answer);

}  // namespace asterias::app
