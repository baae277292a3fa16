#include "proto/acme/response.h"

#include <algorithm>

#include "proto/acme/limits.def"
#include "proto/http/request.h"

namespace asterias::acme {
namespace {

constexpr int64_t kPauseSecondsMost = int64_t{7} * 24 * 3600;
// With a success, the header only suggests when to poll (RFC 8555, section 7.5.1). Some CAs name a
// day there, also for an authorization that is pending or has failed.
constexpr int64_t kPollSecondsMost = 30;

std::unexpected<Error> not_http(const http::Refusal& refusal) {
    return fail(Errc::Corrupt, "the response is not valid HTTP: " + std::string(refusal.why));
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

size_t ResponseReader::read(std::string_view input) {
    size_t at = 0;
    for (bool goes_on = true; goes_on && !result;) {
        goes_on = pieces_ ? read_piece(input, at) : read_head(input, at);
        if (bytes_ + at > kResponseBytesMax)
            result = fail(Errc::Limit, "the response is too long (acme-response-bytes-max)");
        else if (pieces_ && pieces_->is_done() && !result)
            result = std::move(response_);
    }
    bytes_ += at;
    return result ? input.size() : at;
}

bool ResponseReader::read_head(std::string_view input, size_t& at) {
    const auto text = scanner_.next(input, at, kResponseBytesMax, true);
    if (!text) result = not_http(text.error());
    if (!text || !*text) return false;
    http::Message head;
    if (const auto wrong = http::parse_response(**text, head)) {
        result = not_http(*wrong);
        return false;
    }
    if (head.status < 200) return true;
    response_.status = head.status;
    response_.location = head.header("location").value_or("");
    response_.nonce = head.header("replay-nonce").value_or("");
    response_.retry_after = head.header("retry-after").value_or("");
    const bool has_body = !is_for_head_ && http::has_body(head.status);
    ends_with_connection_ = has_body && !head.chunked && !head.length;
    pieces_.emplace(has_body && head.chunked,
                    has_body ? head.length.value_or(http::BodyPieces::kUntilClosed) : 0);
    return true;
}

bool ResponseReader::read_piece(std::string_view input, size_t& at) {
    const auto piece = pieces_->next(input, at);
    if (!piece) result = not_http(piece.error());
    if (!piece || !*piece) return false;
    response_.body += **piece;
    return true;
}

void ResponseReader::end() {
    if (result) return;
    if (ends_with_connection_)
        result = std::move(response_);
    else
        result = fail(Errc::Closed, "the connection ended before the response was complete");
}

}  // namespace asterias::acme
