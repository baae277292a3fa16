// What the commands that ask a node's HTTP door share.
#include "client/operate.h"

#include <algorithm>
#include <cstdio>

#include "client/client.h"
#include "client/console/json_output.h"
#include "client/console/version.h"
#include "client/endpoints.h"
#include "client/login.h"
#include "proto/http/url.h"
#include "wire/admin/status.h"
#include "wire/errors/kinds.h"
#include "wire/json/json.h"

namespace asterias::app {
namespace {

constexpr Duration kOperateSoon = seconds(2);  // a node that hangs is passed by
constexpr uint16_t kDevHttpPort = 8080, kDevNodesMost = 7;
constexpr const char* kDevDoor = "127.0.0.1:6379";

Result<void> is_a_node(const port::Address& door) {
    const auto there = TRY(http_ask(door, "GET", "/livez", kOperateSoon));
    if (there.code == 200 && there.body == "ok\n") return {};
    if (denies_access(there)) return fail(Errc::Conflict, error_in(there));
    // One that is not well says so in words of its own.
    const bool ill = there.code == 503;
    return fail(ill ? Errc::Unavailable : Errc::InvalidArgument,
                door.describe() +
                    (ill ? " reports that it is not healthy" : " is not the HTTP port of a node"));
}

Result<port::Address> first_of(const std::vector<port::Address>& doors) {
    std::string silent;
    Errc why = Errc::Unavailable;
    for (const port::Address& door : doors) {
        auto found = http_port_at(door);
        if (found || found.error().code == Errc::Conflict ||
            found.error().code == Errc::Unsupported)
            return found;
        why = found.error().code;
        silent += (silent.empty() ? "" : "\n") + found.error().context;
    }
    return fail(doors.size() == 1 ? why : Errc::Unavailable, silent);
}

// The cluster of the node that is silent, not one that happens to be beside it.
bool has_dev_door(const port::Address& door) {
    const auto status = http_get(door, "/status", kOperateSoon);
    return status && std::ranges::any_of(admin::from_text<admin::NodeStatus>(*status).members,
                                         [](const auto& m) { return m.door == kDevDoor; });
}

// People paste addresses as URLs: http://127.0.0.1:8080/, redis://user:word@host:6379/0.
std::string host_and_port(std::string_view text) {
    while (text.starts_with(' '))
        text.remove_prefix(1);
    while (text.ends_with(' '))
        text.remove_suffix(1);
    const auto url = http::Url::split(text);
    return url ? url->authority : std::string(text);
}

}  // namespace

void Caller::tell(const std::string& text) const {
    std::fprintf(stderr, "asterias %s: %s\n", command, text.c_str());
}

int Caller::fail(int exit_code, const std::string& text) const {
    tell(text);
    if (json) print_json(error_fields(text, exit_code));
    return exit_code;
}

Result<std::vector<port::Address>> parse_addresses(const std::string& text) {
    std::vector<port::Address> all;
    for (size_t at = 0; at <= text.size();) {
        const size_t comma = std::min(text.find(',', at), text.size());
        all.push_back(TRY(
            port::Address::parse(host_and_port(std::string_view(text).substr(at, comma - at)))));
        at = comma + 1;
    }
    return all;
}

std::expected<std::vector<port::Address>, int> addresses_of(const std::string& text,
                                                            const Caller& caller) {
    auto all = parse_addresses(text);
    if (all) return std::move(*all);
    return std::unexpected(
        caller.fail(kUsage, std::string(caller.flag) + ": " + all.error().context));
}

Result<port::Address> http_port_at(const port::Address& address) {
    const auto there = is_a_node(address);
    if (there || there.error().code == Errc::Conflict) return address;
    if (there.error().code == Errc::Corrupt)
        if (auto found = http_endpoint_of(address); found || found.error().code != Errc::NotFound)
            return found;
    return std::unexpected(there.error());
}

Result<port::Address> local_door() {
    const port::Address first{"127.0.0.1", kDevHttpPort};
    // Not http_port_at: a Redis that nobody has named must not receive the password.
    const auto there = is_a_node(first);
    if (there || there.error().code == Errc::Conflict) return first;
    if (there.error().code == Errc::Unsupported) return std::unexpected(there.error());
    std::string strangers;
    for (uint16_t i = 1; i < kDevNodesMost; ++i) {
        const port::Address door{"127.0.0.1", static_cast<uint16_t>(kDevHttpPort + i)};
        if (!is_a_node(door)) continue;
        if (has_dev_door(door)) return door;
        strangers += (strangers.empty() ? "" : ", ") + door.describe();
    }
    std::string silent = "no node answers at " + first.describe();
    if (strangers.empty())
        silent += " to " + std::to_string(kDevHttpPort + kDevNodesMost - 1);
    else
        silent += ". Another cluster, which has no node at " + std::string(kDevDoor) +
                  ", answers at " + strangers;
    return fail(Errc::Unavailable, silent);
}

std::expected<port::Address, int> door_of(const std::string& named, const Caller& caller) {
    const auto chosen = nodes_to_ask(named);
    if (!chosen) return std::unexpected(caller.fail(kUsage, chosen.error().context));
    const std::string& nodes = *chosen;
    if (const auto access = login(); !access)
        return std::unexpected(caller.fail(kUsage, access.error().context));
    Result<port::Address> door = fail(Errc::Unavailable, "");
    if (nodes.empty()) {
        door = local_door();
    } else {
        const auto doors = TRY(addresses_of(nodes, caller));
        door = first_of(doors);
        // A single one that is silent or ill is asked all the same: whoever does that hears why.
        if (!door && doors.size() == 1 && door.error().code != Errc::InvalidArgument &&
            door.error().code != Errc::Conflict)
            return doors.front();
    }
    if (!door) return std::unexpected(unreachable(door.error(), caller));
    return *door;
}

int unreachable(const Error& error, const Caller& caller) {
    if (error.code == Errc::Conflict) return caller.fail(kRefused, error.context);
    if (error.code == Errc::Unsupported) return caller.fail(kFailed, error.context);
    const auto access = login();
    return caller.fail(kUnreachable,
                       error.context + "\nCheck that this is the Redis or HTTP port of a node" +
                           (access && access->tls ? "" : " (if it uses TLS, add --tls)") +
                           ". To ask another node, use " + caller.flag +
                           (uses_profile() ? ". The login is that of the profile " +
                                                 login_profile_path() + " (see --profile)"
                                           : "") +
                           ". A node that waits for its founding members does not listen yet.");
}

std::string error_in(const HttpAnswer& answer) {
    const json::Value body = json::parse_or_null(answer.body);
    std::string why = body.string("error");
    if (why.empty()) why = body.string("detail");
    if (errors::is(why, errors::NoAuth)) return kPasswordWays;
    return why.empty() ? "the node answered with status " + std::to_string(answer.code) : why;
}

int failed(const HttpAnswer& answer, const Caller& caller) {
    const std::string why = error_in(answer);
    switch (answer.code) {
        case 400:
        case 404:
            return caller.fail(kUsage, why);
        case 401:
            if (!uses_profile()) return caller.fail(kRefused, why);
            return caller.fail(
                kRefused,
                why +
                    "\nUnless options override them, user and password are lines of the profile " +
                    login_profile_path());
        case 403:
        case 409:
            return caller.fail(kRefused, why);
        default:
            return caller.fail(kFailed, why);
    }
}

}  // namespace asterias::app
