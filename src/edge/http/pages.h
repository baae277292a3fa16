// edge/http/pages.h: /metrics (Prometheus text 0.0.4), /status (JSON), /livez and /readyz.
//
// The last two are as etcd and Kubernetes have them: 200 and `ok`, or 503 and every check on a
// line, `[+]name ok` or `[-]name failed: why`. `?verbose` lists them also when all is well;
// `?exclude=name`, also several times, leaves one out. /health is /readyz under an older name.
// /readyz?scope=node has the checks of the node itself. A released version ignores that parameter.
#pragma once

#include "edge/http/door.h"

namespace asterias::edge_http {

struct Check {
    std::string name;
    std::string trouble;  // one line, or empty if it is fine
};

// Called on the shard of the door. Each task runs once at a time, however many clients ask.
struct Pages {
    std::function<std::string()> metrics;
    std::function<port::Task<std::string>()> status;
    std::function<port::Task<std::vector<Check>>()> live, ready, node_ready;
};

void add_pages(Door& door, Pages pages);

}  // namespace asterias::edge_http
