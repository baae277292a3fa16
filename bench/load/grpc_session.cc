#include "load/grpc_session.h"

#include <algorithm>

namespace asterias::load {
namespace {

enum FrameType : uint8_t {
    kData = 0,
    kHeaders = 1,
    kResetStream = 3,
    kSettings = 4,
    kPing = 6,
    kGoAway = 7,
    kWindowUpdate = 8,
};
constexpr uint8_t kAck = 0x1, kEndStream = 0x1, kEndHeaders = 0x4;
constexpr size_t kFrameHead = 9;
constexpr uint32_t kReceiveWindow = 1u << 30;

void big_endian(std::string& out, uint32_t value, int bytes) {
    for (int i = bytes - 1; i >= 0; --i)
        out.push_back(static_cast<char>(value >> (8 * i)));
}

uint32_t big_endian(const uint8_t* at, int bytes) {
    uint32_t value = 0;
    for (int i = 0; i < bytes; ++i)
        value = value << 8 | at[i];
    return value;
}

void frame(std::string& out, FrameType type, uint8_t flags, uint32_t stream,
           std::string_view body) {
    big_endian(out, static_cast<uint32_t>(body.size()), 3);
    out.push_back(static_cast<char>(type));
    out.push_back(static_cast<char>(flags));
    big_endian(out, stream, 4);
    out.append(body);
}

void varint(std::string& out, uint64_t value) {
    for (; value >= 0x80; value >>= 7)
        out.push_back(static_cast<char>(value | 0x80));
    out.push_back(static_cast<char>(value));
}

}  // namespace

void bytes_field(std::string& out, uint8_t number, std::string_view text) {
    out.push_back(static_cast<char>(number << 3 | 2));
    varint(out, text.size());
    out.append(text);
}

void number_field(std::string& out, uint8_t number, uint64_t value) {
    out.push_back(static_cast<char>(number << 3));
    varint(out, value);
}

void GrpcSession::greet(std::string& out) {
    out.append("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    std::string settings;
    big_endian(settings, 4, 2);  // INITIAL_WINDOW_SIZE
    big_endian(settings, kReceiveWindow, 4);
    frame(out, kSettings, 0, 0, settings);
    std::string window;
    big_endian(window, kReceiveWindow, 4);
    frame(out, kWindowUpdate, 0, 0, window);
}

// A field enters the dynamic table with its first use, and later calls name it by its index.
void GrpcSession::add_field(uint8_t name_index, std::string_view name, std::string_view value) {
    constexpr int kStaticEntries = 61;
    if (const auto known = std::ranges::find(table_, value); known != table_.end())
        return head_.push_back(static_cast<char>(0x80 | (kStaticEntries + (table_.end() - known))));
    table_.emplace_back(value);
    head_.push_back(static_cast<char>(0x40 | name_index));
    if (name_index == 0) {
        head_.push_back(static_cast<char>(name.size()));
        head_.append(name);
    }
    head_.push_back(static_cast<char>(value.size()));
    head_.append(value);
}

uint32_t GrpcSession::call(std::string_view path, std::string_view message, std::string& out,
                           bool stays_open) {
    const uint32_t stream = std::exchange(next_stream_, next_stream_ + 2);
    head_ = "\x83\x86";  // :method POST, :scheme http
    add_field(4, "", path);
    add_field(1, "", authority_);
    add_field(31, "", "application/grpc");
    add_field(0, "te", "trailers");
    std::string body(1, '\0');  // not compressed
    big_endian(body, static_cast<uint32_t>(message.size()), 4);
    body.append(message);
    // Requests leave in the order of their streams.
    const bool waits = !waiting_.empty() || send_window_ < std::ssize(body);
    waits ? waiting_bytes_ += std::ssize(body) : send_window_ -= std::ssize(body);
    frame(waits ? waiting_ : out, kHeaders, kEndHeaders, stream, head_);
    frame(waits ? waiting_ : out, kData, stays_open ? 0 : kEndStream, stream, body);
    received_[stream] = 0;
    return stream;
}

size_t GrpcSession::receive(const Bytes& input, std::string& out, Finished& finished) {
    size_t at = 0;
    while (!finished.broken && input.size() - at >= kFrameHead) {
        const size_t bytes = kFrameHead + big_endian(input.data() + at, 3);
        if (input.size() - at < bytes) break;
        take(input.data() + at, out, finished);
        at += bytes;
    }
    return at;
}

void GrpcSession::take(const uint8_t* head, std::string& out, Finished& finished) {
    const uint32_t length = big_endian(head, 3), stream = big_endian(head + 5, 4) & 0x7fffffff;
    const uint8_t flags = head[4], *body = head + kFrameHead;
    switch (head[3]) {
        case kData:
            consumed(length, out);
            if (const auto open = received_.find(stream); open != received_.end() && length > 0) {
                open->second += length;
                on_data(stream, out, finished);
            }
            [[fallthrough]];
        case kHeaders:
            if (flags & kEndStream) end(stream, out, finished);
            return;
        case kResetStream:
            return end(stream, out, finished);
        case kSettings:
            if (!(flags & kAck)) frame(out, kSettings, kAck, 0, "");
            return;
        case kPing:
            if (!(flags & kAck))
                frame(out, kPing, kAck, 0, {reinterpret_cast<const char*>(body), length});
            return;
        case kGoAway:
            finished.broken = true;
            finished.first_failure = "GOAWAY";
            return;
        case kWindowUpdate:
            if (stream == 0 && length == 4) widen(big_endian(body, 4), out);
            return;
        default:
            return;
    }
}

void GrpcSession::end(uint32_t stream, std::string& out, Finished& finished) {
    if (const auto open = received_.extract(stream)) on_end(stream, open.mapped(), out, finished);
}

void GrpcSession::widen(uint32_t by, std::string& out) {
    send_window_ += by;
    if (waiting_.empty() || send_window_ < waiting_bytes_) return;
    send_window_ -= waiting_bytes_;
    waiting_bytes_ = 0;
    out.append(waiting_);
    waiting_.clear();
}

void GrpcSession::consumed(uint32_t bytes, std::string& out) {
    unannounced_ += bytes;
    if (unannounced_ < kReceiveWindow / 2) return;
    std::string window;
    big_endian(window, unannounced_, 4);
    frame(out, kWindowUpdate, 0, 0, window);
    unannounced_ = 0;
}

}  // namespace asterias::load
