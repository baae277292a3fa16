// proto/websocket/frames.h: the frames of a connection that carries a stream of bytes.
// 1. The payload of a binary frame is passed on as it arrives. No frame is collected, so the length
//    that a frame claims costs no memory.
// 2. The result does not depend on how the input was cut into pieces.
// Threading: one owner. Reference: RFC 6455, section 5.
#pragma once

#include <array>
#include <optional>
#include <string>

#include "base/bytes.h"

namespace asterias::websocket {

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
