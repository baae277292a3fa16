// edge/proxy/refusal.h: why the proxy answers a request itself.
#pragma once

#include <string>

#include "base/time.h"

namespace asterias::edge_proxy {

struct Refusal {
    int status;
    std::string_view cause;  // a literal, for the header Asterias-Error
    // An error reply. It begins with UNKNOWN if the service may have received the request.
    std::string text;
    Duration retry_after{};
    std::string_view headers{};  // a literal with further lines
};

inline Refusal not_sent(int status, std::string_view cause, std::string_view why,
                        Duration retry_after = {}) {
    return {status, cause, std::string("TRYAGAIN nothing was done: ").append(why), retry_after};
}

inline int64_t whole_seconds(Duration time) {
    return (time + seconds(1) - Duration(1)) / seconds(1);
}

inline Refusal rate_limited(Duration retry_after) {
    return {429, "rate-limit",
            "LIMIT nothing was done: the rate limit is reached. Try again in " +
                std::to_string(whole_seconds(retry_after)) + " s",
            retry_after};
}

}  // namespace asterias::edge_proxy
