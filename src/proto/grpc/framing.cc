#include "proto/grpc/framing.h"

#include <algorithm>

#include <fmt/format.h>

#include "base/big_endian.h"

namespace asterias::grpc {
namespace {

std::unexpected<Status> too_long(size_t bytes_max) {
    return refused(Code::ResourceExhausted,
                   "a message is longer than " + std::to_string(bytes_max) + " bytes");
}

}  // namespace

http::Pairs trailers_of(const Status& status) {
    http::Pairs trailers{{"grpc-status", std::to_string(static_cast<int>(status.code))}};
    std::string text;
    for (const char c : status.message) {
        if (c >= ' ' && c <= '~' && c != '%')
            text += c;
        else
            text += fmt::format("%{:02X}", static_cast<uint8_t>(c));
    }
    if (!text.empty()) trailers.emplace_back("grpc-message", std::move(text));
    return trailers;
}

int http_status_of(Code code) {
    switch (code) {
        case Code::Ok:
            return 200;
        case Code::InvalidArgument:
        case Code::OutOfRange:
            return 400;
        case Code::Unauthenticated:
            return 401;
        case Code::PermissionDenied:
            return 403;
        case Code::NotFound:
            return 404;
        case Code::Cancelled:
        case Code::DeadlineExceeded:
            return 408;
        case Code::FailedPrecondition:
            return 412;
        case Code::ResourceExhausted:
            return 429;
        case Code::Unimplemented:
            return 501;
        case Code::Unavailable:
            return 503;
        case Code::Unknown:
        case Code::Internal:
            break;
    }
    return 500;
}

void write_prefix(uint8_t* to, size_t message_bytes) {
    to[0] = 0;
    write_big_endian(to + 1, message_bytes, kPrefixBytes - 1);
}

void MessageReader::add(std::string_view piece) {
    const bool may_be_whole = encoding_ == Encoding::Protobuf && held_bytes() == 0 &&
                              piece.size() >= kPrefixBytes && piece.size() <= bytes_max_;
    if (may_be_whole &&
        from_big_endian(piece.substr(0, kPrefixBytes)) == piece.size() - kPrefixBytes) {
        whole_ = Bytes::copy(piece);
        return;
    }
    if (at_ > held_bytes()) buffer_.erase(0, std::exchange(at_, 0));
    buffer_.append(piece);
}

Answered<std::optional<Bytes>> MessageReader::next() {
    if (!whole_.empty()) {
        whole_.remove_prefix(kPrefixBytes);
        return std::exchange(whole_, {});
    }
    return encoding_ == Encoding::Json ? next_object() : next_prefixed();
}

Bytes MessageReader::take(size_t skipped, size_t count) {
    Bytes message = Bytes::copy(std::string_view(buffer_).substr(at_ + skipped, count));
    at_ += skipped + count;
    if (held_bytes() == 0) {
        std::string().swap(buffer_);
        at_ = 0;
    }
    return message;
}

Answered<std::optional<Bytes>> MessageReader::next_prefixed() {
    if (held_bytes() < kPrefixBytes) return std::nullopt;
    if (buffer_[at_] != 0)
        return refused(Code::Unimplemented, "messages cannot be compressed; turn compression off");
    const size_t length = from_big_endian({&buffer_[at_ + 1], kPrefixBytes - 1});
    if (length > bytes_max_) return too_long(bytes_max_);
    if (held_bytes() < kPrefixBytes + length) return std::nullopt;
    return take(kPrefixBytes, length);
}

// This finds only the end of an object. The parser judges what lies before it.
Answered<std::optional<Bytes>> MessageReader::next_object() {
    if (scanned_ == 0) {
        at_ = std::min(buffer_.find_first_not_of(" \t\r\n", at_), buffer_.size());
        if (held_bytes() > 0 && buffer_[at_] != '{')
            return refused(Code::InvalidArgument, "a request is a JSON object");
    }
    while (scanned_ < held_bytes()) {
        if (scanned_ == bytes_max_) return too_long(bytes_max_);
        const char c = buffer_[at_ + scanned_++];
        if (is_in_string_) {
            is_in_string_ = is_escaped_ || c != '"';
            is_escaped_ = !is_escaped_ && c == '\\';
        } else if (c == '"') {
            is_in_string_ = true;
        } else if (c == '{') {
            ++depth_;
        } else if (c == '}' && --depth_ == 0) {
            return take(0, std::exchange(scanned_, 0));
        }
    }
    return std::nullopt;
}

}  // namespace asterias::grpc
