// edge/certificate/https.h: one request to a certificate authority, on a connection of its own.
// No redirect is followed. Threading: the shard of `task_waits`.
#pragma once

#include "edge/certificate/errand.h"
#include "proto/acme/response.h"

namespace asterias::edge_certificate {

struct HttpsRequest {
    std::string_view method;  // a literal
    std::string url;
    std::string authorities;  // as in port::ServerTrust
    std::string body{};       // a JWS, or empty
};

// `task_waits` outlives the task. Errors: those of the URL, the network and the response.
port::Task<Result<acme::Response>> send_https(StoppableWaits& task_waits, HttpsRequest request);

}  // namespace asterias::edge_certificate
