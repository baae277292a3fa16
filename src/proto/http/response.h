// proto/http/response.h: reads one whole response for a client. Reference: RFC 9112, section 6.3.
// 1. Interim responses (1xx) are skipped.
// 2. A head that has arrived is kept, even if its body then fails.
// Threading: one owner.
#pragma once

#include <optional>
#include <string_view>

#include "base/bytes.h"
#include "base/result.h"
#include "proto/http/message.h"
#include "proto/http/request.h"

namespace asterias::http {

struct Response {
    int status = 0;  // 0 if no head has arrived
    Pairs fields{};  // names in lower case
    Bytes body{};
    bool keep_alive = false;
    bool ends_with_connection = false;  // the body has neither a length nor chunks
    // Set if the response is incomplete: Corrupt, Limit, or the error that ended the reader.
    std::optional<Error> failure{};

    // Returns the first header with this name, or an empty text. Requires: `name` is in lower case.
    std::string_view header(std::string_view name) const;
};

struct ResponseLimits {
    size_t head_bytes = size_t{64} * 1024;
    size_t total_bytes = 0;  // of all heads, the body and its framing
};

class ResponseReader {
public:
    ResponseReader(ResponseLimits limits, bool is_for_head)
        : limits_(limits), is_for_head_(is_for_head) {}

    // Returns how many bytes it has consumed. The caller shows the others again.
    size_t read(std::string_view input);
    // Ends the response with this error, unless it has ended already. The code Closed completes a
    // body that ends with its connection.
    void end(Error why);
    bool has_ended() const { return has_ended_; }
    // Requires: has_ended(). Called once.
    Response take();

private:
    // These return false if they need more bytes, or if they have ended the response.
    bool read_head(std::string_view input, size_t& at);
    bool read_piece(std::string_view input, size_t& at);
    bool refuse(const Refusal& refusal);

    const ResponseLimits limits_;
    const bool is_for_head_;
    HeadScanner scanner_;
    std::optional<BodyPieces> pieces_;
    BytesBuilder body_;
    size_t bytes_ = 0;
    Response response_;
    bool has_ended_ = false;
};

}  // namespace asterias::http
