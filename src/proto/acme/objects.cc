#include "proto/acme/objects.h"

#include <algorithm>

#include "base/ascii.h"
#include "base/text.h"
#include "proto/http/request.h"
#include "wire/json/json.h"
#include "wire/text.h"

namespace asterias::acme {
namespace {

constexpr int64_t kPauseSecondsMost = int64_t{7} * 24 * 3600;
// With a success, the header only suggests when to poll (RFC 8555, section 7.5.1). Some CAs name a
// day there, also for an authorization that is pending or has failed.
constexpr int64_t kPollSecondsMost = 30;

constexpr size_t kShownBytesMost = 500;

std::string printable(std::string_view text) {
    return without_controls(text.substr(0, kShownBytesMost));
}

Status status_in(const json::Value& object) {
    const std::string word = object.string("status");
    if (word == "pending") return Status::Pending;
    if (word == "ready") return Status::Ready;
    if (word == "processing") return Status::Processing;
    return word == "valid" ? Status::Valid : Status::Invalid;
}

// If several hosts are refused, only the subproblems say why.
Problem problem_in(const json::Value& object) {
    const std::string urn = object.string("type");
    std::string_view type = urn;
    take_prefix(type, "urn:ietf:params:acme:error:");
    std::string detail = object.string("detail");
    if (const auto parts = object.array("subproblems"); !parts.empty())
        detail += "; " + parts.front().string("detail");
    return {printable(type), printable(detail)};
}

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

Result<http::Endpoint> read_url(std::string_view text) {
    if (text.size() > kUrlBytesMax)
        return fail(Errc::InvalidArgument, "a URL is longer than 2 KiB (acme-url-bytes-max)");
    if (const auto url = http::parse_endpoint(text); url && url->has_tls) return *url;
    return fail(Errc::InvalidArgument, "'" + printable(text) + "' is no https URL");
}

std::string to_base64url(std::string_view bytes) {
    std::string text = json::to_base64(bytes);
    std::erase(text, '=');
    std::ranges::replace(text, '+', '-');
    std::ranges::replace(text, '/', '_');
    return text;
}

bool is_base64url(std::string_view text) { return wire::is_word_with(text, "-_"); }

std::string Problem::describe() const {
    if (type.empty()) return detail.empty() ? "no reason is given" : detail;
    return detail.empty() ? type : detail + " (" + type + ")";
}

Problem read_problem(std::string_view body) { return problem_in(json::parse_or_null(body)); }

Directory read_directory(std::string_view body) {
    const json::Value object = json::parse_or_null(body);
    return {object.string("newNonce"), object.string("newAccount"), object.string("newOrder"),
            object["meta"].boolean("externalAccountRequired")};
}

Order read_order(std::string_view body) {
    const json::Value object = json::parse_or_null(body);
    Order order{.status = status_in(object),
                .authorizations = {},
                .finalize = object.string("finalize"),
                .certificate = object.string("certificate"),
                .error = problem_in(object["error"])};
    for (const json::Value& url : object.array("authorizations"))
        order.authorizations.push_back(url.text.str());
    return order;
}

Authorization read_authorization(std::string_view body) {
    const json::Value object = json::parse_or_null(body);
    Authorization found;
    found.status = status_in(object);
    found.host = printable(object["identifier"].string("value"));
    for (const json::Value& challenge : object.array("challenges")) {
        if (challenge.string("type") != "http-01") continue;
        found.challenge = challenge.string("url");
        found.challenge_status = status_in(challenge);
        found.error = problem_in(challenge["error"]);
    }
    return found;
}

}  // namespace asterias::acme
