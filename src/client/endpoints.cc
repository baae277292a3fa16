#include "client/endpoints.h"

#include "client/login.h"
#include "wire/errors/kinds.h"
#include "wire/json/json.h"

namespace asterias::app {
namespace {

constexpr Duration kEndpointTime = seconds(3);

struct Endpoint {
    std::string cluster;
    uint16_t other_port = 0;
};

// Like http_ask, this function sends the password only to a server that asks for it.
Result<Endpoint> ask_redis_port(const port::Address& address) {
    const std::vector<RespClient::Command> questions{{"INFO", "replication"},
                                                     {"CONFIG", "GET", "http-port"}};
    const Access anonymous{.tls = TRY(login()).tls};
    auto client = TRY(RespClient::connect(address, kEndpointTime, anonymous));
    auto replies = TRY(client.call_all(questions));
    if (errors::is(replies[0], errors::NoAuth)) {
        const Access access = TRY(login_with_password());
        if (access.password.empty()) return fail(Errc::Conflict, kPasswordWays);
        client = TRY(RespClient::connect(address, kEndpointTime, access));
        replies = TRY(client.call_all(questions));
    }
    const std::string cluster = cluster_in_info(replies[0].text.view());
    if (cluster.empty())
        return fail(Errc::NotFound, address.describe() + " is not the Redis port of a node");
    // Nodes of earlier releases report the port only to CONFIG GET, which needs all rights.
    std::string port(info_field(replies[0].text.view(), "asterias_http_port"));
    if (port.empty() && replies[1].items.size() == 2) port = replies[1].items[1].text.str();
    if (port.empty())
        return fail(Errc::Conflict,
                    address.describe() +
                        " is the Redis port of a node that does not report its HTTP "
                        "port to this user. Name the HTTP port instead");
    return Endpoint{cluster, TRY(port::Address::parse("*:" + port)).port};
}

Result<Endpoint> ask_http_port(const port::Address& address) {
    const json::Value status =
        json::parse_or_null(TRY(http_get(address, "/status", kEndpointTime)));
    for (const json::Value& member : status.array("members"))
        if (member.number("node") == status.number("node"))
            return Endpoint{status.string("cluster"),
                            TRY(port::Address::parse(member.string("door"))).port};
    return fail(Errc::NotFound, address.describe() + " is not the HTTP port of a node");
}

struct PortKind {
    std::string_view name;
    Result<Endpoint> (*ask)(const port::Address&);
};
constexpr PortKind kRedisPort{"Redis", ask_redis_port}, kHttpPort{"HTTP", ask_http_port};

Result<port::Address> cross(const port::Address& given, PortKind from, PortKind to) {
    const auto here = from.ask(given);
    // A refused login or a missing libcurl does not mean that the port is wrong.
    const auto is_ours = [](const Error& error) {
        return error.code == Errc::Conflict || error.code == Errc::Unsupported;
    };
    if (!here)
        return fail(is_ours(here.error()) ? here.error().code : Errc::NotFound,
                    here.error().context);
    port::Address found{given.host, here->other_port};
    const auto there = to.ask(found);
    if (there && there->cluster == here->cluster) return found;
    if (!there && is_ours(there.error())) return std::unexpected(there.error());
    return fail(Errc::InvalidArgument,
                given.describe() + " is the " + std::string(from.name) +
                    " port of a node, but its " + std::string(to.name) +
                    " port, which this command needs, cannot be used at " + found.describe() +
                    ": " + (there ? "another cluster answers there" : there.error().context));
}

}  // namespace

Result<port::Address> http_endpoint_of(const port::Address& redis) {
    return cross(redis, kRedisPort, kHttpPort);
}

Result<port::Address> redis_endpoint_of(const port::Address& http) {
    return cross(http, kHttpPort, kRedisPort);
}

std::string_view info_field(std::string_view info, std::string_view name) {
    const size_t at = info.find("\n" + std::string(name) + ":");
    if (at == info.npos) return {};
    info.remove_prefix(at + name.size() + 2);
    return info.substr(0, info.find('\r'));
}

std::string cluster_in_info(std::string_view info) {
    return std::string(info_field(info, "asterias_cluster"));
}

}  // namespace asterias::app
