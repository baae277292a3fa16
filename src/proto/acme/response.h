// proto/acme/response.h: reads one whole HTTP response of a certificate authority.
// Threading: one owner.
#pragma once

#include <optional>
#include <string>

#include "base/result.h"
#include "base/time.h"
#include "proto/http/message.h"

namespace asterias::acme {

struct Response {
    int status = 0;
    std::string location, nonce, retry_after, body;

    bool is_success() const { return status / 100 == 2; }
    // Returns the pause that Retry-After asks for, or zero. It is at most a week after an
    // error, and 30 s after a success.
    Duration pause(WallTime now) const;
};

class ResponseReader {
public:
    explicit ResponseReader(bool is_for_head) : is_for_head_(is_for_head) {}

    // Returns how many bytes it has consumed. The caller shows the others again.
    size_t read(std::string_view input);
    // The connection has ended.
    void end();
    // Empty until the response is complete. Errors: Corrupt, Limit, Closed.
    std::optional<Result<Response>> result;

private:
    bool read_head(std::string_view input, size_t& at);
    bool read_piece(std::string_view input, size_t& at);

    const bool is_for_head_;
    http::HeadScanner scanner_;
    std::optional<http::BodyPieces> pieces_;
    bool ends_with_connection_ = false;
    size_t bytes_ = 0;
    Response response_;
};

}  // namespace asterias::acme
