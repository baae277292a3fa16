// proto/http/message.h: the parts of requests and responses, as views of the bytes received. A
// proxy passes them on without a copy of each. Reference: RFC 9110, RFC 9112.
// 1. The result does not depend on how the input was cut into pieces.
// 2. A message whose end is ambiguous is refused. After a Refusal the caller closes the connection.
// Threading: one owner.
#pragma once

#include <expected>
#include <optional>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "proto/http/limits.def"

namespace asterias::http {

struct Refusal {
    int code;
    std::string_view why;  // a literal
};
// Holds nullopt while more bytes are needed.
template <typename T>
using Parsed = std::expected<std::optional<T>, Refusal>;

enum class Known : uint8_t {
    Other,
    Host,
    // These frame a message, or belong to one connection.
    ContentLength,
    TransferEncoding,
    Connection,
    KeepAlive,
    ProxyConnection,
    Upgrade,
    Te,
    Expect,
};
Known known_field(std::string_view name);
inline bool is_framing(Known field) { return field > Known::Host; }

struct Field {
    std::string_view name, value;
    Known known = Known::Other;
};

// The head of a request or of a response.
struct Message {
    std::string_view method, target;  // of a request
    int status = 0;                   // of a response
    std::string_view reason;
    std::vector<Field> fields;
    std::optional<uint64_t> length;
    bool chunked = false;
    bool old_version = false;  // HTTP/1.0
    bool keep_alive = true;
    bool has_options = false;  // Connection may name other headers
    bool expects_continue = false;

    // The first field of this name, which is given in lower case.
    std::optional<std::string_view> header(std::string_view name) const;
    // Whether a field of this name lists the item, maybe with a value. Both are in lower case.
    bool lists(std::string_view name, std::string_view item) const;
};

// Finds the end of a head. It starts at input[at], and moves `at` behind what it has consumed.
// Empty lines before a head are consumed.
class HeadScanner {
public:
    // Returns the head without its last two line ends.
    Parsed<std::string_view> next(std::string_view input, size_t& at, size_t bytes_max,
                                  bool is_response = false);

private:
    bool fits_first_line(uint8_t c);
    void skip_ordinary(std::string_view text);

    size_t scanned_ = 0, spaces_ = 0;
    bool in_first_line_ = true;
};

// These take what a HeadScanner has returned, and keep the memory of `to`.
std::optional<Refusal> parse_request(std::string_view head, Message& to);
std::optional<Refusal> parse_response(std::string_view head, Message& to);

// Whether a response with this status can have a body.
inline bool has_body(int status) { return status != 204 && status != 304; }

// Takes the framing off a body, a piece at a time. Trailers are dropped.
class BodyPieces {
public:
    static constexpr uint64_t kUntilClosed = UINT64_MAX;

    BodyPieces() = default;
    BodyPieces(bool chunked, uint64_t length)
        : stage_(chunked      ? Stage::Size
                 : length > 0 ? Stage::Whole
                              : Stage::Done),
          left_(chunked ? 0 : length) {}

    // Returns the next bytes of the body, which end at input[at]. They may be none.
    Parsed<std::string_view> next(std::string_view input, size_t& at);
    bool is_done() const { return stage_ == Stage::Done; }
    // The bytes that the length, or that of the present chunk, still announces.
    uint64_t announced() const { return left_; }

private:
    enum class Stage : uint8_t { Whole, Size, Chunk, Trailer, Done };
    bool take_line(std::string_view line);

    Stage stage_ = Stage::Done;
    uint64_t left_ = 0;
};

bool is_token(std::string_view text);
// One line without control characters.
bool is_header_value(std::string_view text);
// A path with its query, which can stand in a request line.
bool is_origin_target(std::string_view target);
// `lower` is in lower case.
bool is_named(std::string_view name, std::string_view lower);
std::string_view trimmed(std::string_view text);
// Returns the text before `separator`, and removes both from `rest`.
std::string_view cut(std::string_view& rest, std::string_view separator);
// Digits only.
std::optional<uint64_t> number_of(std::string_view text, int base = 10);

}  // namespace asterias::http
