#include "proto/acme/response.h"

#include <algorithm>

#include "proto/http/request.h"

namespace asterias::acme {
namespace {

constexpr int64_t kPauseSecondsMost = int64_t{7} * 24 * 3600;
// With a success, the header only suggests when to poll (RFC 8555, section 7.5.1). Some CAs name a
// day there, also for an authorization that is pending or has failed.
constexpr int64_t kPollSecondsMost = 30;

}  // namespace

Duration Response::pause(WallTime now) const {
    int64_t wanted = 0;
    if (const auto number = http::number_of(retry_after))
        wanted = static_cast<int64_t>(std::min<uint64_t>(*number, kPauseSecondsMost));
    else if (const auto date = http::parse_date(retry_after))
        wanted = *date - now.millis() / 1000;
    return seconds(
        std::clamp<int64_t>(wanted, 0, is_success() ? kPollSecondsMost : kPauseSecondsMost));
}

Result<Response> response_of(const http::Response& response) {
    if (!response.failure)
        return Response{.status = response.status,
                        .location = std::string(response.header("location")),
                        .nonce = std::string(response.header("replay-nonce")),
                        .retry_after = std::string(response.header("retry-after")),
                        .body = response.body.str()};
    if (response.failure->code == Errc::Limit)
        return fail(Errc::Limit, "the response is too long (acme-response-bytes-max)");
    if (response.failure->code == Errc::Closed)
        return fail(Errc::Closed, "the connection ended before the response was complete");
    return std::unexpected(*response.failure);
}

}  // namespace asterias::acme
