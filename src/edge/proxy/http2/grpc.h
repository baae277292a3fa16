// edge/proxy/http2/grpc.h: what the proxy knows of gRPC. It does not read the messages of a call.
// Threading: pure functions. Reference: "gRPC over HTTP2" of the gRPC project.
#pragma once

#include "edge/proxy/heads.h"
#include "proto/http/message.h"

namespace asterias::edge_proxy {

// gRPC-Web is not gRPC in this sense, because it needs neither HTTP/2 nor trailers.
bool is_grpc_call(const http::Message& request);
// Returns the value of grpc-timeout, or nullopt if the request has no valid one.
std::optional<Duration> grpc_timeout_of(const http::Message& request);
// Replaces the value of grpc-timeout, if `head` has that header.
void set_grpc_timeout(std::string& head, Duration left);
// Returns true if the head alone ends the call with UNAVAILABLE, which is like status 503.
inline bool is_grpc_unavailable(const http::Message& response) {
    return response.header("grpc-status") == "14";
}
// Returns the lines that end a call with this refusal.
std::string grpc_trailers_of(const Refusal& refusal);

}  // namespace asterias::edge_proxy
