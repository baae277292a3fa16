// proto/websocket/websocket.h: the handshake that opens a WebSocket, and the frames that carry its
// stream of bytes.
#pragma once

#include <array>
#include <optional>
#include <span>
#include <string>

#include "base/bytes.h"
#include "proto/http/message.h"

namespace asterias::websocket {

// The HTTP request that opens a WebSocket, and its response.
// Threading: pure functions. Reference: RFC 6455, sections 4.2 and 10.2.
struct Opening {
    std::string challenge;      // the response carries the SHA-1 of this text
    std::string_view protocol;  // one of those that the server speaks
};
// Chooses the first subprotocol of the client that is among `protocols`. Every path is accepted.
std::expected<Opening, http::Refusal> read_opening(const http::Message& request,
                                                   std::span<const std::string_view> protocols);
// `digest` is the SHA-1 of Opening::challenge, as 20 bytes.
std::string response_to(const Opening& opening, std::string_view digest);
std::string response_to(const http::Refusal& refusal);

// A browser lets every page open a WebSocket to every address, and names the page in `Origin`.
// Returns false for a request without that header, and for these origins:
// 1. One of `trusted`, which are separated by commas. The item * stands for all.
// 2. A page that the browser's own machine has served.
// 3. A page from the numeric address that the request goes to. A name would not do, because its
//    owner can point it at any address after the page has loaded (DNS rebinding).
// 4. The server itself, in a request that lacks the headers of browsers. paho sends such requests.
bool is_from_foreign_page(const http::Message& request, std::string_view trusted);

// The frames of a connection that carries a stream of bytes.
// 1. The payload of a binary frame is passed on as it arrives. No frame is collected, so the length
//    that a frame claims costs no memory.
// 2. The result does not depend on how the input was cut into pieces.
// Threading: one owner. Reference: RFC 6455, section 5.

enum class Opcode : uint8_t { Continuation, Text, Binary, Close = 8, Ping, Pong };
enum class Status : uint16_t { Normal = 1000, ProtocolError = 1002, UnsupportedData = 1003 };

// The end of a client's frames.
struct End {
    Status status = Status::Normal;  // Normal if the client has sent a Close frame
    std::string_view why{};          // a string literal
};

class FrameReader {
public:
    // Appends the unmasked data to `data`, and returns how much of `input` it has consumed. The
    // rest is the beginning of a header or of a control frame. After the end, it consumes all.
    size_t read(std::string_view input, BytesBuilder& data);
    // Returns the payload of the latest Ping, once. Earlier ones need no answer (section 5.5.3).
    std::optional<std::string> take_ping() { return std::exchange(ping_, std::nullopt); }
    const std::optional<End>& end() const { return end_; }

private:
    size_t read_header(std::string_view input);
    void unmask(std::string_view masked, uint8_t* to);

    uint64_t left_ = 0;              // of the payload of a binary frame
    std::array<uint8_t, 4> mask_{};  // the first byte belongs to the next byte of the payload
    bool is_in_message_ = false;     // the last binary frame was not final
    std::optional<std::string> ping_;
    std::optional<End> end_;
};

// Returns the header of a final frame of the server.
std::string header_of(Opcode opcode, size_t payload_bytes);
std::string close_frame(Status status);

}  // namespace asterias::websocket
