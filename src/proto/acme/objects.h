// proto/acme/objects.h: the URLs, JSON objects and HTTP responses of ACME.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "base/time.h"
#include "proto/acme/limits.def"
#include "proto/http/response.h"
#include "proto/http/url.h"

namespace asterias::acme {

// What ACME uses of an HTTP response. Threading: values.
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

// The URLs and JSON objects of ACME. Reference: RFC 8555, section 7.1.
// A reader never fails. A missing member reads as empty, and an unknown status as Invalid.
// Threading: pure functions.

// Takes only https. Errors: InvalidArgument.
Result<http::Endpoint> read_url(std::string_view text);

// Without padding, as JOSE writes it.
std::string to_base64url(std::string_view bytes);
// Returns true if the text is not empty, and has only the letters of that encoding.
bool is_base64url(std::string_view text);

struct Problem {
    std::string type;    // without the prefix urn:ietf:params:acme:error:
    std::string detail;  // short, and safe to print
    std::string describe() const;
};
Problem read_problem(std::string_view body);

struct Directory {
    std::string new_nonce, new_account, new_order;
    bool needs_binding = false;  // to an external account
};
Directory read_directory(std::string_view body);

enum class Status : uint8_t { Pending, Ready, Processing, Valid, Invalid };

struct Order {
    Status status = Status::Invalid;
    std::vector<std::string> authorizations;
    std::string finalize, certificate;
    Problem error;
};
Order read_order(std::string_view body);

struct Authorization {
    Status status = Status::Invalid;
    std::string host;       // safe to print
    std::string challenge;  // the URL of http-01, or empty if that is not offered
    Status challenge_status = Status::Invalid;
    Problem error;
};
Authorization read_authorization(std::string_view body);

}  // namespace asterias::acme
