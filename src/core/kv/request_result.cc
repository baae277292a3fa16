#include "core/kv/request_result.h"

namespace asterias::kv {
namespace {
constexpr uint8_t kWithoutDeadline = 1, kWithDeadline = 2;
}

Bytes encode_request_result(uint64_t sequence, const Reply& reply, int64_t deadline_ms) {
    wire::Writer out;
    out.u8(deadline_ms ? kWithDeadline : kWithoutDeadline);
    if (deadline_ms) out.u64(static_cast<uint64_t>(deadline_ms));
    out.varint(sequence);
    encode(out, reply);
    return out.take();
}

Result<RequestResult> decode_request_result(const Bytes& bytes) {
    wire::Reader in(bytes);
    const uint8_t format = in.u8();
    if (format != kWithoutDeadline && format != kWithDeadline)
        return fail(Errc::Unsupported, "request result format");
    const int64_t deadline_ms = format == kWithDeadline ? static_cast<int64_t>(in.u64()) : 0;
    RequestResult result{in.varint(), decode_reply(in), deadline_ms};
    if (!in.ok() || !in.at_end()) return fail(Errc::Corrupt, "request result");
    return result;
}

int64_t deadline_of_result(const Bytes& head) {
    wire::Reader in(head);
    return in.u8() == kWithDeadline ? static_cast<int64_t>(in.u64()) : 0;
}

}  // namespace asterias::kv
