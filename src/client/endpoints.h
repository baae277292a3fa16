// client/endpoints.h: finds one port of a node from the other, so that --node takes either.
// 1. The result has the host that was given, which is the one that the certificate names.
// 2. The result belongs to the same cluster. Where ports are forwarded, the number that a node
//    reports may lead to another program, and the command must not go there.
// Errors: NotFound if the address is not such a port of a node; Conflict if the login is refused;
// InvalidArgument if the other port cannot be used. Threading: any thread.
#pragma once

#include "client/client.h"

namespace asterias::app {

Result<port::Address> http_endpoint_of(const port::Address& redis);
Result<port::Address> redis_endpoint_of(const port::Address& http);

// Returns the value of a field in an INFO reply, or an empty string.
std::string_view info_field(std::string_view info, std::string_view name);
// Returns the cluster id in a reply to INFO replication, or "" if the server is not a node.
std::string cluster_in_info(std::string_view info);

}  // namespace asterias::app
