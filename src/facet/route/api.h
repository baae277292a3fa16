// facet/route/api.h: the commands of the proxy, for the code that calls them.
// Threading: plain data.
#pragma once

#include "proto/resp/typed_request.h"

namespace asterias::api {

struct ServiceCall {
    Word service, method, path;
    Option body{};
    Pairs header{};
    Option timeout{};
    REQUEST_FIELDS(ServiceCall, service, method, path, body, header, timeout)
};

// The same command with the timeout before the headers, as MONITOR shows it for a delivery.
struct DeliveryCall : ServiceCall {
    REQUEST_FIELDS(ServiceCall, service, method, path, body, timeout, header)
};

struct ProxySet {
    Word kind, name, rule;
    REQUEST_FIELDS(ProxySet, kind, name, rule)
};

struct ProxyDelete {
    Word kind, name;
    REQUEST_FIELDS(ProxyDelete, kind, name)
};

struct ProxyList {
    Word kind;
    Option after{}, count{};
    REQUEST_FIELDS(ProxyList, kind, after, count)
};

struct ProxyStats {
    Words service{};  // one name, or none for all services
    REQUEST_FIELDS(ProxyStats, service)
};

}  // namespace asterias::api
