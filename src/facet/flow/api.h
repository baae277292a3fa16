// facet/flow/api.h: the command FLOW.CALL, for the code that calls it. Threading: plain data.
#pragma once

#include "proto/resp/typed_request.h"

namespace asterias::api {

struct FlowCall {
    Word service, method, path;
    Option body{};
    Pairs header{};
    Option timeout{}, id{};
    REQUEST_FIELDS(FlowCall, service, method, path, body, header, timeout, id)
};

}  // namespace asterias::api
