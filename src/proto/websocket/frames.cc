#include "proto/websocket/frames.h"

#include <algorithm>

#include "base/big_endian.h"

namespace asterias::websocket {
namespace {

constexpr uint8_t kFinal = 0x80, kReserved = 0x70, kMasked = 0x80;
constexpr uint8_t kShortMost = 125, kTwoBytes = 126, kEightBytes = 127;  // of the 7-bit length

std::optional<End> fault_in(uint8_t first, uint8_t second, bool is_in_message) {
    const auto broken = [](std::string_view why) { return End{Status::ProtocolError, why}; };
    if (first & kReserved) return broken("a WebSocket frame uses an extension");
    if (!(second & kMasked)) return broken("a WebSocket frame of a client must be masked");
    switch (const auto opcode = static_cast<Opcode>(first & 15)) {
        case Opcode::Text:
            return End{Status::UnsupportedData, "send binary WebSocket frames, and no text"};
        case Opcode::Binary:
        case Opcode::Continuation:
            if (is_in_message == (opcode == Opcode::Continuation)) return std::nullopt;
            return broken("the fragments of a WebSocket message are out of order");
        case Opcode::Close:
        case Opcode::Ping:
        case Opcode::Pong:
            if ((first & kFinal) && (second & 0x7F) <= kShortMost) return std::nullopt;
            return broken("a WebSocket control frame is one frame of at most 125 bytes");
    }
    return broken("a WebSocket frame has an unknown opcode");
}

}  // namespace

size_t FrameReader::read(std::string_view input, BytesBuilder& data) {
    size_t at = 0;
    while (at < input.size() && !end_) {
        if (left_ == 0) {
            const size_t taken = read_header(input.substr(at));
            if (taken == 0) break;
            at += taken;
            continue;
        }
        const std::string_view piece = input.substr(at, left_);
        unmask(piece, data.extend(piece.size()));
        at += piece.size();
        left_ -= piece.size();
    }
    return end_ ? input.size() : at;
}

// A control frame is taken whole, with its payload. Returns 0 if nothing was taken.
size_t FrameReader::read_header(std::string_view input) {
    if (input.size() < 2) return 0;
    const auto first = static_cast<uint8_t>(input[0]), second = static_cast<uint8_t>(input[1]);
    end_ = fault_in(first, second, is_in_message_);
    if (end_) return 0;
    uint64_t length = second & 0x7F;
    const size_t length_bytes = length == kEightBytes ? 8 : length == kTwoBytes ? 2 : 0;
    const size_t header = 2 + length_bytes + mask_.size();
    if (input.size() < header) return 0;
    if (length_bytes > 0) length = from_big_endian(input.substr(2, length_bytes));
    if (length > INT64_MAX) {
        end_ =
            End{Status::ProtocolError, "the length of a WebSocket frame has its highest bit set"};
        return 0;
    }
    std::memcpy(mask_.data(), input.data() + header - mask_.size(), mask_.size());
    const auto opcode = static_cast<Opcode>(first & 15);
    if (opcode < Opcode::Close) {
        is_in_message_ = !(first & kFinal);
        left_ = length;
        return header;
    }
    if (input.size() < header + length) return 0;
    if (opcode == Opcode::Close) end_ = End();
    if (opcode == Opcode::Ping) {
        std::string& payload = ping_.emplace(length, '\0');
        unmask(input.substr(header, length), reinterpret_cast<uint8_t*>(payload.data()));
    }
    return header + length;
}

void FrameReader::unmask(std::string_view masked, uint8_t* to) {
    uint32_t key = 0;
    std::memcpy(&key, mask_.data(), sizeof key);
    size_t at = 0;
    for (uint32_t word = 0; at + sizeof word <= masked.size(); at += sizeof word) {
        std::memcpy(&word, masked.data() + at, sizeof word);
        word ^= key;
        std::memcpy(to + at, &word, sizeof word);
    }
    for (; at < masked.size(); ++at) {
        to[at] = static_cast<uint8_t>(masked[at]) ^ mask_[0];
        mask_ = {mask_[1], mask_[2], mask_[3], mask_[0]};
    }
}

std::string header_of(Opcode opcode, size_t payload_bytes) {
    const std::string first = big_endian(kFinal | std::to_underlying(opcode), 1);
    if (payload_bytes <= kShortMost) return first + big_endian(payload_bytes, 1);
    if (payload_bytes <= UINT16_MAX)
        return first + big_endian(kTwoBytes, 1) + big_endian(payload_bytes, 2);
    return first + big_endian(kEightBytes, 1) + big_endian(payload_bytes, 8);
}

std::string close_frame(Status status) {
    return header_of(Opcode::Close, 2) + big_endian(std::to_underlying(status), 2);
}

}  // namespace asterias::websocket
