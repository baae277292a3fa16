// facet/names/api.h: the commands on services, for the code that calls them. A request has the
// options that some caller uses; requests.cc has all of them. Threading: plain data.
#pragma once

#include "proto/resp/typed_request.h"

namespace asterias::api {

struct ServiceRegister {
    Word service, id, address, port;
    Option ttl{};
    Pairs attribute{};
    REQUEST_FIELDS(ServiceRegister, service, id, address, port, ttl, attribute)
};

struct ServiceDeregister {
    Word service, id;
    REQUEST_FIELDS(ServiceDeregister, service, id)
};

}  // namespace asterias::api
