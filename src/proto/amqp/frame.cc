#include "proto/amqp/frame.h"

#include "base/big_endian.h"
#include "base/text.h"

namespace asterias::amqp {
namespace {

constexpr size_t kFrameHeadBytes = 7;
constexpr std::string_view kFrameEnd = "\xCE";

constexpr std::pair<Code, std::string_view> kCodeNames[] = {
    {Code::ContentTooLarge, "CONTENT_TOO_LARGE"},
    {Code::NoRoute, "NO_ROUTE"},
    {Code::ConnectionForced, "CONNECTION_FORCED"},
    {Code::AccessRefused, "ACCESS_REFUSED"},
    {Code::NotFound, "NOT_FOUND"},
    {Code::ResourceLocked, "RESOURCE_LOCKED"},
    {Code::PreconditionFailed, "PRECONDITION_FAILED"},
    {Code::FrameError, "FRAME_ERROR"},
    {Code::SyntaxError, "SYNTAX_ERROR"},
    {Code::CommandInvalid, "COMMAND_INVALID"},
    {Code::ChannelError, "CHANNEL_ERROR"},
    {Code::UnexpectedFrame, "UNEXPECTED_FRAME"},
    {Code::ResourceError, "RESOURCE_ERROR"},
    {Code::NotAllowed, "NOT_ALLOWED"},
    {Code::NotImplemented, "NOT_IMPLEMENTED"},
    {Code::InternalError, "INTERNAL_ERROR"},
};

void put_number(Chain& out, uint64_t value, size_t bytes) {
    write_big_endian(out.extend(bytes), value, bytes);
}

void begin_frame(Chain& out, FrameType type, uint16_t channel, size_t size) {
    put_number(out, uint64_t{std::to_underlying(type)} << 48 | uint64_t{channel} << 32 | size,
               kFrameHeadBytes);
}

}  // namespace

std::string Fault::reply_text() const {
    const auto* named = std::ranges::find(kCodeNames, code, [](auto& row) { return row.first; });
    std::string whole(named == std::end(kCodeNames) ? "ERROR" : named->second);
    whole += " - " + without_controls(text);
    size_t end = std::min(whole.size(), kShortTextBytesMax);
    while (end < whole.size() && (whole[end] & 0xC0) == 0x80)
        --end;
    return whole.substr(0, end);
}

Checked<Frame> read_frame(const Bytes& available, size_t offset, size_t bytes_max) {
    const std::span<const uint8_t> in = available.span().subspan(offset);
    if (in.size() < kFrameHeadBytes) return Frame{.bytes = kFrameOverheadBytes};
    const auto type = static_cast<FrameType>(in[0]);
    if (type != FrameType::Heartbeat && (type < FrameType::Method || type > FrameType::Body))
        return fault(Code::FrameError, "there is no frame of type " + std::to_string(in[0]));
    const size_t size = from_big_endian(available.view().substr(offset + 3, 4));
    // Some clients apply frame-max to the payload alone, and RabbitMQ accepts such frames.
    if (size > bytes_max)
        return fault(Code::FrameError, "a frame of " + std::to_string(size) +
                                           " bytes exceeds the frame-max of " +
                                           std::to_string(bytes_max));
    Frame frame{type, static_cast<uint16_t>(in[1] << 8 | in[2]), {}, size + kFrameOverheadBytes};
    if (in.size() < frame.bytes) return frame;
    if (in[frame.bytes - 1] != static_cast<uint8_t>(kFrameEnd[0]))
        return fault(Code::FrameError, "a frame does not end with the byte 206");
    if (size > 0) frame.payload = available.slice(offset + kFrameHeadBytes, size);
    frame.is_whole = true;
    return frame;
}

void write_method(Chain& out, uint16_t channel, const Writer& method) {
    begin_frame(out, FrameType::Method, channel, method.view().size());
    out.append(method.view());
    out.append(kFrameEnd);
}

void write_content(Chain& out, uint16_t channel, std::string_view properties, const Bytes& body,
                   size_t frame_bytes_max) {
    begin_frame(out, FrameType::Header, channel, kContentHeadBytes + properties.size());
    put_number(out, uint32_t{kBasicClass} << 16, 4);
    put_number(out, body.size(), 8);
    out.append(properties);
    out.append(kFrameEnd);
    for (size_t at = 0; at < body.size();) {
        const size_t size = std::min(body.size() - at, frame_bytes_max - kFrameOverheadBytes);
        begin_frame(out, FrameType::Body, channel, size);
        out.append(body.slice(at, size));
        out.append(kFrameEnd);
        at += size;
    }
}

void write_heartbeat(Chain& out) {
    begin_frame(out, FrameType::Heartbeat, 0, 0);
    out.append(kFrameEnd);
}

}  // namespace asterias::amqp
