#include "proto/http/response.h"

#include <algorithm>

namespace asterias::http {

std::string_view Response::header(std::string_view name) const {
    for (const auto& [known, value] : fields)
        if (known == name) return value;
    return {};
}

size_t ResponseReader::read(std::string_view input) {
    size_t at = 0;
    for (bool has_more = true; has_more && !has_ended_;) {
        has_more = pieces_ ? read_piece(input, at) : read_head(input, at);
        if (bytes_ + at > limits_.total_bytes) end({Errc::Limit, "the response is too long"});
        if (pieces_ && pieces_->is_done()) has_ended_ = true;
    }
    bytes_ += at;
    return at;
}

bool ResponseReader::read_head(std::string_view input, size_t& at) {
    const auto text = scanner_.next(input, at, limits_.head_bytes, /*is_response=*/true);
    if (!text) return refuse(text.error());
    if (!*text) return false;
    Message head;
    if (const auto wrong = parse_response(**text, head)) return refuse(*wrong);
    if (head.status < 200) return true;
    response_.status = head.status;
    for (const Field& field : head.fields)
        response_.fields.emplace_back(lower(field.name), field.value);
    pieces_.emplace();
    if (!is_for_head_ && has_body(head.status)) {
        pieces_.emplace(head.chunked, head.length.value_or(BodyPieces::kUntilClosed));
        body_ = BytesBuilder(std::min<uint64_t>(head.length.value_or(0), limits_.total_bytes));
        response_.ends_with_connection = !head.chunked && !head.length;
    }
    response_.keep_alive = head.keep_alive && !response_.ends_with_connection;
    return true;
}

bool ResponseReader::read_piece(std::string_view input, size_t& at) {
    const auto piece = pieces_->next(input, at);
    if (!piece) return refuse(piece.error());
    if (*piece && bytes_ + at <= limits_.total_bytes) body_.append(**piece);
    return piece->has_value();
}

bool ResponseReader::refuse(const Refusal& refusal) {
    end({Errc::Corrupt, "the response is not valid HTTP: " + std::string(refusal.why)});
    return false;
}

void ResponseReader::end(Error why) {
    if (std::exchange(has_ended_, true)) return;
    response_.keep_alive = false;
    if (why.code != Errc::Closed || !response_.ends_with_connection)
        response_.failure = std::move(why);
}

Response ResponseReader::take() {
    response_.body = body_.take();
    return std::move(response_);
}

}  // namespace asterias::http
