// facet/route/api.h: the command SERVICE.CALL, for the code that calls it. Threading: plain data.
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

}  // namespace asterias::api
