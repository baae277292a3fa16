#include "core/store/request_result.h"

namespace asterias::kv {
namespace {
constexpr uint8_t kWithoutDeadline = 1, kWithDeadline = 2, kWithPrefix = 3, kWithSlot = 4;
}

Bytes encode(const RequestResult& result) {
    wire::Writer out;
    const uint8_t plain = result.deadline_ms ? kWithDeadline : kWithoutDeadline;
    out.u8(!result.prefix ? plain : result.slot ? kWithSlot : kWithPrefix);
    if (result.prefix || result.deadline_ms) out.u64(static_cast<uint64_t>(result.deadline_ms));
    if (result.prefix) out.bytes(*result.prefix);
    if (result.prefix && result.slot) out.u16(static_cast<uint16_t>(*result.slot));
    out.varint(result.sequence);
    encode(out, result.reply);
    return out.take();
}

Result<RequestResult> decode_request_result(const Bytes& bytes) {
    wire::Reader in(bytes);
    const uint8_t format = in.u8();
    if (format < kWithoutDeadline || format > kWithSlot)
        return fail(Errc::Unsupported, "request result format");
    const int64_t deadline_ms = format >= kWithDeadline ? static_cast<int64_t>(in.u64()) : 0;
    std::optional<Bytes> prefix;
    if (format >= kWithPrefix) prefix = in.bytes();
    std::optional<uint32_t> slot;
    if (format == kWithSlot) slot = in.u16();
    RequestResult result{in.varint(), decode_reply(in), deadline_ms, std::move(prefix), slot};
    if (!in.ok() || !in.at_end()) return fail(Errc::Corrupt, "request result");
    return result;
}

int64_t deadline_of_result(const Bytes& head) {
    wire::Reader in(head);
    const uint8_t format = in.u8();
    return format >= kWithDeadline && format <= kWithSlot ? static_cast<int64_t>(in.u64()) : 0;
}

}  // namespace asterias::kv
