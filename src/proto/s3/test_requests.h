// proto/s3/test_requests.h: requests and bodies from text, for the tests and the fuzzer.
#pragma once

#include "base/result.h"
#include "proto/http/server.h"
#include "proto/s3/payload.h"

namespace asterias::s3 {

// Parses the request head at text[at], and advances `at` past it.
inline Checked<Request> request_in(std::string_view text, size_t& at, const Hosts& hosts = {}) {
    const auto head = http::ServerConnection().read_head(text, at, 16'384);
    if (!head || !*head) return invalid("no head");
    return read_request(**head, hosts);
}

// Decodes the body `step` bytes at a time. Returns the content, or "!" and the error code.
inline std::string content_of(const Request& request, std::string_view body, size_t step,
                              std::optional<SignatureChain> chain = {}) {
    const auto read = [&]() -> Checked<std::string> {
        Payload payload = TRY(Payload::of(request, {.chain = chain}));
        std::string content;
        for (size_t at = 0; at < body.size();)
            content += TRY(payload.next(body.substr(0, at + step), at));
        TRY(payload.finish());
        return content;
    };
    const auto content = read();
    return content ? *content : "!" + std::string(content.error().code);
}

}  // namespace asterias::s3
