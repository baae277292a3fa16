// edge/s3/rules_route.h: GET /v1/file/rules of the HTTP port, which shows the policy, the lifecycle
// rules and the CORS rules of a bucket. Threading: the shard of the HTTP door.
#pragma once

namespace asterias::edge_http {
class Api;
}

namespace asterias::edge_s3 {

void add_rules_route(edge_http::Api& api);

}  // namespace asterias::edge_s3
