// proto/acme/response.h: what ACME uses of an HTTP response. Threading: values.
#pragma once

#include <string>

#include "base/result.h"
#include "base/time.h"
#include "proto/http/response.h"

namespace asterias::acme {

struct Response {
    int status = 0;
    std::string location, nonce, retry_after, body;

    bool is_success() const { return status / 100 == 2; }
    // Returns the pause that Retry-After asks for, or zero. It is at most a week after an
    // error, and 30 s after a success.
    Duration pause(WallTime now) const;
};

// Errors: the failure of the response.
Result<Response> response_of(const http::Response& response);

}  // namespace asterias::acme
