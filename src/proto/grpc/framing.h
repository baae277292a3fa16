// proto/grpc/framing.h: the messages in the body of a gRPC call, and the status with which it ends.
#pragma once

#include <expected>
#include <string>

#include "proto/http/request.h"

namespace asterias::grpc {

// How a call of gRPC ends, in trailers and in the JSON of its gateway.
// Reference: "gRPC over HTTP2" of the gRPC project. Threading: values.

enum class Code : uint8_t {
    Ok = 0,
    Cancelled = 1,
    Unknown = 2,
    InvalidArgument = 3,
    DeadlineExceeded = 4,
    NotFound = 5,
    PermissionDenied = 7,
    ResourceExhausted = 8,
    FailedPrecondition = 9,
    OutOfRange = 11,
    Unimplemented = 12,
    Internal = 13,
    Unavailable = 14,
    Unauthenticated = 16,
};

struct Status {
    Code code = Code::Ok;
    std::string message{};
    bool operator==(const Status&) const = default;
};

template <typename T = void>
using Answered = std::expected<T, Status>;

inline std::unexpected<Status> refused(Code code, std::string message) {
    return std::unexpected(Status{code, std::move(message)});
}

// grpc-status, and grpc-message if there is one.
http::Pairs trailers_of(const Status& status);
int http_status_of(Code code);

// The messages in the body of a call. gRPC puts a flag and a length before each, and its JSON
// gateway takes one object after the other.
// 1. The result does not depend on how the body was cut into pieces.
// 2. Memory grows with the bytes received, never with a length that was announced.
// Threading: one owner.

enum class Encoding : uint8_t { Protobuf, Json };

// The prefix of a message of gRPC with so many bytes.
inline constexpr size_t kPrefixBytes = 5;
void write_prefix(uint8_t* to, size_t message_bytes);

class MessageReader {
public:
    MessageReader(Encoding encoding, size_t bytes_max)
        : encoding_(encoding), bytes_max_(bytes_max) {}

    void add(std::string_view piece);
    // The next message in memory of its own, or nullopt if more bytes are needed.
    // Errors: ResourceExhausted (too long), Unimplemented (compressed), InvalidArgument.
    Answered<std::optional<Bytes>> next();
    // After next() has returned nullopt, these are the beginning of a message.
    size_t held_bytes() const { return whole_.size() + buffer_.size() - at_; }

private:
    Answered<std::optional<Bytes>> next_prefixed();
    Answered<std::optional<Bytes>> next_object();
    Bytes take(size_t skipped, size_t count);

    const Encoding encoding_;
    const size_t bytes_max_;
    Bytes whole_;  // a message that has arrived in one piece, with its prefix; it precedes buffer_
    std::string buffer_;
    size_t at_ = 0;
    // Of the object that begins at at_.
    size_t scanned_ = 0, depth_ = 0;
    bool is_in_string_ = false, is_escaped_ = false;
};

}  // namespace asterias::grpc
